import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Share TOPIC MODE... runs a share consumer for each mode, until its input ends. See share_test.go. */
public final class Share {
    private static volatile boolean stopping;

    private Share() {}

    public static void main(String[] args) throws IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        for (int i = 1; i < args.length; i++) {
            String mode = args[i];
            String acquire = i % 2 == 0 ? "record_limit" : "batch_optimized";
            new Thread(() -> consume(args[0], mode, acquire)).start();
        }
        System.in.readAllBytes();
        stopping = true;
    }

    private static void consume(String topic, String mode, String acquire) {
        try (KafkaShareConsumer<String, String> c = new KafkaShareConsumer<>(
                Steps.settings("group.id", "java-" + mode, "share.acknowledgement.mode", mode, "share.acquire.mode", acquire, "max.poll.records", "70"),
                new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(List.of(topic));
            Set<String> renewed = new HashSet<>(); // a later poll returns these again
            while (!stopping) {
                for (ConsumerRecord<String, String> r : c.poll(Duration.ofMillis(100))) {
                    short count = r.deliveryCount().orElseThrow();
                    if (mode.equals("explicit")) {
                        if (r.offset() % 100 == 14 && renewed.add(r.value())) {
                            c.acknowledge(r, AcknowledgeType.RENEW);
                            continue;
                        }
                        c.acknowledge(r, verdict(r.offset(), count));
                    }
                    System.out.println("delivery " + mode + " " + r.value() + " " + count);
                }
            }
        }
    }

    private static AcknowledgeType verdict(long offset, short count) {
        if (offset == 13 || offset % 100 == 11 && count == 1) {
            return AcknowledgeType.RELEASE;
        }
        return offset % 100 == 12 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }
}
