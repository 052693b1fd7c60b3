import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Read TOPIC ISOLATION TIMESTAMP prints the offsets and values of partition 0, from that time to the end. */
public final class Read {
    private Read() {}

    public static void main(String[] args) {
        TopicPartition p = new TopicPartition(args[0], 0);
        Properties settings = Steps.settings("auto.offset.reset", "none");
        if (!args[1].equals("default")) {
            settings.put("isolation.level", args[1]);
        }
        try (KafkaConsumer<String, String> c = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            c.assign(List.of(p));
            c.seek(p, c.offsetsForTimes(Map.of(p, Long.parseLong(args[2]))).get(p).offset());
            for (long end = c.endOffsets(List.of(p)).get(p); c.position(p) < end; ) {
                for (ConsumerRecord<String, String> r : c.poll(Duration.ofMillis(100))) {
                    System.out.println(r.offset() + " " + r.value());
                }
            }
        }
    }
}
