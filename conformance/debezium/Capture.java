import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Objects;
import java.util.Properties;

/**
 * Runs one Debezium engine for each file of properties in the arguments, until standard input ends.
 * Prints each record as a line of topic, key and value, separated by tabs. A null is empty.
 */
public class Capture {
    public static void main(String[] files) throws Exception {
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String file : files) {
            Properties properties = new Properties();
            try (FileReader reader = new FileReader(file, StandardCharsets.UTF_8)) {
                properties.load(reader);
            }
            DebeziumEngine<ChangeEvent<String, String>> engine = DebeziumEngine.create(Json.class)
                    .using(properties)
                    .notifying(e -> out.println(e.destination() + "\t" + Objects.toString(e.key(), "") + "\t" + Objects.toString(e.value(), "")))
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
}
