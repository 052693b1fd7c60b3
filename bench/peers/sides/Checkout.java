import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.Serializer;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueIterator;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/** The twin of examples/checkout. It relies on both topics being partitioned by order, and so repartitions nothing. */
final class Checkout implements Processor<byte[], Object, String, String> {
  record Order(String id, long cents) {}

  record Payment(String order, long cents) {}

  record Account(long due, long paid, long deadlineMs) {}

  private static final long WITHIN_MS = Duration.ofHours(1).toMillis();

  private static final Serde<Account> ACCOUNT = Serdes.serdeFrom(
      (topic, a) -> a == null ? null : ByteBuffer.allocate(24).putLong(a.due()).putLong(a.paid()).putLong(a.deadlineMs()).array(),
      (topic, b) -> b == null ? null : new Account(ByteBuffer.wrap(b).getLong(0), ByteBuffer.wrap(b).getLong(8), ByteBuffer.wrap(b).getLong(16)));

  /** The accounts' deadlines, earliest first, since all wait equally long. This spares a second store and its changelog. */
  private final Map<String, Long> timers = new LinkedHashMap<>();

  private ProcessorContext<String, String> context;
  private KeyValueStore<String, Account> accounts;

  static Topology topology(String job) {
    Serializer<String> text = Serdes.String().serializer();
    var store = Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore("accounts"), Serdes.String(), ACCOUNT);
    return new Topology()
        .addSource("orders", Serdes.ByteArray().deserializer(), Streams.json(Order.class).deserializer(), job + "-orders")
        .addSource("payments", Serdes.ByteArray().deserializer(), Streams.json(Payment.class).deserializer(), job + "-payments")
        .addProcessor("settle", Checkout::new, "orders", "payments")
        .addStateStore(store, "settle") // a cache costs more than the changelog records that it saves
        .addSink("outcomes", job + "-results", text, text, "settle")
        .addSink("rejected", job + "-errors", text, text, "settle");
  }

  @Override
  public void init(ProcessorContext<String, String> context) {
    this.context = context;
    accounts = context.getStateStore("accounts");
    List<Map.Entry<String, Long>> restored = new ArrayList<>();
    try (KeyValueIterator<String, Account> all = accounts.all()) {
      all.forEachRemaining(a -> restored.add(Map.entry(a.key, a.value.deadlineMs())));
    }
    restored.sort(Map.Entry.comparingByValue());
    timers.clear();
    restored.forEach(t -> timers.put(t.getKey(), t.getValue()));
    context.schedule(Duration.ofSeconds(1), PunctuationType.WALL_CLOCK_TIME, this::giveUp);
  }

  @Override
  public void process(Record<byte[], Object> record) {
    if (record.value() instanceof Order o) {
      place(o);
    } else if (record.value() instanceof Payment p) {
      pay(p);
    }
  }

  private void place(Order o) {
    Account a = accounts.get(o.id());
    if (a != null && a.due() > 0) {
      send("rejected", o.id(), "the order is open already");
    } else if (o.cents() <= 0) {
      send("rejected", o.id(), "an order of " + o.cents() + " cents");
    } else {
      update(o.id(), new Account(o.cents(), a == null ? 0 : a.paid(), setTimer(o.id())));
    }
  }

  private void pay(Payment p) {
    if (p.cents() <= 0) {
      send("rejected", p.order(), "a payment of " + p.cents() + " cents");
      return;
    }
    Account a = accounts.get(p.order());
    update(p.order(), a == null ? new Account(0, p.cents(), setTimer(p.order())) : new Account(a.due(), a.paid() + p.cents(), a.deadlineMs()));
  }

  private long setTimer(String id) {
    long deadlineMs = context.currentSystemTimeMs() + WITHIN_MS;
    timers.remove(id);
    timers.put(id, deadlineMs);
    return deadlineMs;
  }

  private void update(String id, Account a) {
    if (a.due() == 0 || a.paid() < a.due()) {
      accounts.put(id, a);
    } else {
      finish(id, "paid", a.paid() - a.due());
    }
  }

  private void giveUp(long nowMs) {
    for (String id : timers.entrySet().stream().takeWhile(t -> t.getValue() <= nowMs).map(Map.Entry::getKey).toList()) {
      Account a = accounts.get(id);
      finish(id, a.due() == 0 ? "unknown" : "cancelled", a.paid());
    }
  }

  private void finish(String id, String status, long refund) {
    accounts.put(id, null); // delete would also read the old value
    timers.remove(id);
    send("outcomes", id, "{\"id\":\"" + id + "\",\"status\":\"" + status + "\",\"refund\":" + refund + "}");
  }

  private void send(String sink, String id, String value) {
    context.forward(new Record<>(id, value, context.currentSystemTimeMs()), sink);
  }
}
