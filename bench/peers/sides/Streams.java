import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Properties;
import java.util.function.Function;
import java.util.function.ToLongFunction;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;

/** The engines' works in Kafka Streams, with a thread for each processor and exactly once. */
public final class Streams {
  record Bid(long auction, long bidder, long price, long dateTime, String channel) {}

  record Order(String at, String status, Customer customer, String coupon, List<Item> items) {}

  record Customer(String country) {}

  record Item(long qty, BigDecimal price) {}

  /** What every window adds up. */
  record Sums(long count, long total) {}

  private static final Serde<Sums> SUMS = Serdes.serdeFrom(
      (topic, s) -> s == null ? null : ByteBuffer.allocate(16).putLong(s.count()).putLong(s.total()).array(),
      (topic, b) -> b == null ? null : new Sums(ByteBuffer.wrap(b).getLong(0), ByteBuffer.wrap(b).getLong(8)));

  private final StreamsBuilder builder = new StreamsBuilder();
  private final Side.Job job;

  private Streams(Side.Job job) {
    this.job = job;
  }

  public static void main(String[] args) {
    Side.serve(job -> new Streams(job).start());
  }

  private Topology topology() {
    Function<Sums, String> bids = s -> "\"bids\":" + s.count();
    Function<Sums, String> totals = s -> bids.apply(s) + ",\"total\":" + s.total();
    switch (job.work()) {
      case "filter" -> read("bid", Bid.class, Bid::dateTime)
          .filter((k, b) -> b.price() * 0.908 > 10000 && b.channel().equals("apple"))
          .mapValues(b -> "{\"auction\":" + b.auction() + ",\"channel\":\"" + b.channel() + "\",\"euro\":" + b.price() * 0.908 + "}")
          .to(job.id() + "-results", Produced.with(Serdes.ByteArray(), Serdes.String()));
      case "tumbling" -> sum(bidsBy(Bid::auction), "auction", 10, 10, totals);
      case "keys" -> sum(bidsBy(Bid::bidder), "bidder", 100, 100, totals);
      case "hopping" -> sum(bidsBy(Bid::auction), "auction", 10, 2, bids);
      case "orders" -> sum(
          read("order", Order.class, o -> Instant.parse(o.at()).toEpochMilli())
              .filter((k, o) -> o.status().equals("paid"))
              .map((k, o) -> KeyValue.pair('"' + o.customer().country() + '"', new Sums(
                  o.coupon() == null ? 0 : o.items().size(),
                  o.items().stream().mapToLong(i -> i.qty() * i.price().movePointRight(2).longValueExact()).sum()))),
          "country", 10, 10, s -> "\"discounted\":" + s.count() + ",\"revenue\":" + BigDecimal.valueOf(s.total(), 2));
      case "checkout" -> {
        return Checkout.topology(job.id());
      }
      default -> throw new IllegalArgumentException("unknown work " + job.work());
    }
    return builder.build();
  }

  private AutoCloseable start() {
    KafkaStreams streams = new KafkaStreams(topology(), settings());
    streams.setUncaughtExceptionHandler(e -> {
      Side.fail(e);
      return null;
    });
    streams.start();
    return streams;
  }

  private Properties settings() {
    Properties p = new Properties();
    p.put("application.id", job.id());
    p.put("bootstrap.servers", job.brokers());
    p.put("processing.guarantee", "exactly_once_v2");
    p.put("commit.interval.ms", job.commit().toMillis());
    p.put("num.stream.threads", Runtime.getRuntime().availableProcessors());
    p.put("state.dir", job.dir().resolve("state").toString());
    p.put("statestore.cache.max.bytes", 512L << 20);
    p.put("consumer.max.poll.records", 5000);
    p.put("producer.batch.size", 262144);
    p.put("producer.linger.ms", 20);
    p.put("producer.transaction.timeout.ms", 600_000);
    return p;
  }

  /** Returns a serde that only reads. */
  static <T> Serde<T> json(Class<T> type) {
    ObjectReader json = new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES).readerFor(type);
    return Serdes.serdeFrom((t, unwritten) -> null, (t, b) -> {
      try {
        return json.<T>readValue(b);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }

  private <T> KStream<byte[], T> read(String topic, Class<T> type, ToLongFunction<T> time) {
    return builder.stream(job.id() + "-" + topic,
        Consumed.with(Serdes.ByteArray(), json(type)).withTimestampExtractor((r, before) -> time.applyAsLong(type.cast(r.value()))));
  }

  private KStream<String, Sums> bidsBy(ToLongFunction<Bid> key) {
    return read("bid", Bid.class, Bid::dateTime).map((k, b) -> KeyValue.pair(Long.toString(key.applyAsLong(b)), new Sums(1, b.price())));
  }

  /** Writes the sums of each key and window as updates. The keys are JSON. */
  private void sum(KStream<String, Sums> rows, String key, int sizeSeconds, int slideSeconds, Function<Sums, String> columns) {
    // Streams has no watermarks. The long grace keeps the rows of a thread that falls behind.
    rows.groupByKey(Grouped.with(Serdes.String(), SUMS))
        .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(sizeSeconds), Duration.ofDays(1)).advanceBy(Duration.ofSeconds(slideSeconds)))
        .reduce((a, b) -> new Sums(a.count() + b.count(), a.total() + b.total()), Materialized.as(Materialized.StoreType.IN_MEMORY))
        .toStream()
        .map((w, s) -> KeyValue.pair(w.key() + "@" + w.window().start(), "{\"" + key + "\":" + w.key()
            + ",\"window_start\":" + w.window().start() + ",\"window_end\":" + w.window().end() + "," + columns.apply(s) + "}"))
        .to(job.id() + "-results", Produced.with(Serdes.String(), Serdes.String()));
  }
}
