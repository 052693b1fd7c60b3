import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.JsonByteArray;
import java.io.FileReader;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Properties;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Runs one Debezium engine for each file of properties in the arguments, until standard input ends.
 * Prints each record as a line of topic, key and value, separated by tabs. Key and value are in Base64,
 * and a null is empty. They are JSON, or Avro if the property avro.registry has a URL.
 */
public class Capture {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties properties = new Properties();
            try (FileReader reader = new FileReader(file, StandardCharsets.UTF_8)) {
                properties.load(reader);
            }
            String registry = properties.getProperty("avro.registry");
            DebeziumEngine<?> engine = (registry == null ? json(properties) : avro(properties, new AvroFeed(registry)))
                    .using((success, message, error) -> {
                        System.err.println(file + ": " + message);
                        Runtime.getRuntime().halt(1);
                    })
                    .build();
            new Thread(engine).start();
        }
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    static DebeziumEngine.Builder<?> json(Properties properties) {
        return DebeziumEngine.create(JsonByteArray.class).using(properties).notifying(e -> print(e.destination(), e.key(), e.value()));
    }

    static DebeziumEngine.Builder<?> avro(Properties properties, AvroFeed feed) {
        return DebeziumEngine.create(Connect.class).using(properties).notifying((ChangeEvent<SourceRecord, SourceRecord> e) -> {
            SourceRecord r = e.value();
            print(r.topic(), feed.convert(r.topic() + "-key", r.keySchema(), r.key()), feed.convert(r.topic() + "-value", r.valueSchema(), r.value()));
        });
    }

    static void print(String topic, byte[] key, byte[] value) {
        System.out.println(topic + "\t" + base64(key) + "\t" + base64(value));
    }

    static String base64(byte[] data) {
        return data == null ? "" : Base64.getEncoder().encodeToString(data);
    }
}
