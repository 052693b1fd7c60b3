import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;

/** StreamsRead TOPIC ISOLATION STATE_DIR prints the offsets and values of a topic until it is killed. */
public final class StreamsRead {
    private StreamsRead() {}

    public static void main(String[] args) {
        Properties settings = Steps.settings("application.id", "streams-" + args[1], "state.dir", args[2]);
        if (!args[1].equals("default")) {
            settings.put("consumer.isolation.level", args[1]);
        }
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(args[0], Consumed.with(Serdes.String(), Serdes.String())).process(() -> new ContextualProcessor<String, String, Void, Void>() {
            @Override
            public void process(Record<String, String> r) {
                System.out.println(context().recordMetadata().orElseThrow().offset() + " " + r.value());
            }
        });
        new KafkaStreams(builder.build(), settings).start();
    }
}
