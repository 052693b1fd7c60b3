import java.lang.reflect.Field;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.runtime.client.JobCancellationException;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.util.ExceptionUtils;

/** Runs a work's SQL in this process, with a slot for each processor and exactly once. */
public final class Flink {
  private static final Pattern PLACEHOLDER = Pattern.compile("\\$\\{(\\w+)}");
  /** A statement that only Flink's SQL client runs. */
  private static final Pattern SET = Pattern.compile("SET '(.+)' = '(.+)';\n");

  private static CompletableFuture<?> checkpoint = CompletableFuture.completedFuture(null);

  private Flink() {}

  public static void main(String[] args) {
    Side.serve(Flink::start);
  }

  private static AutoCloseable start(Side.Job job) throws Exception {
    Configuration settings = settings(job);
    String script = SET.matcher(Files.readString(job.dir().resolve(job.work() + ".sql"))).replaceAll(m -> {
      settings.setString(m.group(1), m.group(2));
      return "";
    });
    TableEnvironment tables = TableEnvironment.create(settings);
    TableResult last = null;
    for (String statement : PLACEHOLDER.matcher(script).replaceAll(m -> connector(job, m.group(1))).split(";\n")) {
      last = tables.executeSql(statement);
    }
    JobClient client = last.getJobClient().orElseThrow();
    CompletableFuture<?> ended = client.getJobExecutionResult().exceptionally(e -> {
      if (ExceptionUtils.findThrowable(e, JobCancellationException.class).isEmpty()) {
        Side.fail(e);
      }
      return null;
    });
    Field field = client.getClass().getDeclaredField("miniCluster"); // a JobClient only takes savepoints, which commit nothing
    field.setAccessible(true);
    MiniCluster cluster = (MiniCluster) field.get(client);
    checkpoint.cancel(false);
    Side.commit = () -> {
      if (checkpoint.isDone()) {
        checkpoint = cluster.triggerCheckpoint(client.getJobID()); // fails until all tasks run
      }
    };
    return () -> {
      client.cancel();
      ended.get();
    };
  }

  /** Chooses what saves Flink processor time: state on the heap, reused objects and mini-batches. */
  private static Configuration settings(Side.Job job) {
    String commit = job.commit().toMillis() + " ms";
    Configuration c = new Configuration();
    c.setString("parallelism.default", String.valueOf(Runtime.getRuntime().availableProcessors()));
    c.setString("state.backend.type", "hashmap");
    c.setString("execution.checkpointing.mode", "EXACTLY_ONCE");
    c.setString("execution.checkpointing.interval", commit);
    c.setString("execution.checkpointing.dir", job.dir().resolve("checkpoints").toUri().toString());
    c.setString("pipeline.object-reuse", "true");
    c.setString("table.exec.mini-batch.enabled", "true");
    c.setString("table.exec.mini-batch.allow-latency", commit);
    c.setString("table.exec.mini-batch.size", "50000");
    c.setString("table.exec.sink.upsert-materialize", "NONE");
    c.setString("table.local-time-zone", "UTC");
    c.setString("taskmanager.memory.managed.size", "512 mb");
    c.setString("restart-strategy.type", "none");
    c.setString("jobmanager.bind-host", "127.0.0.1");
    c.setString("taskmanager.bind-host", "127.0.0.1");
    c.setString("rest.bind-address", "127.0.0.1");
    c.setString("rest.bind-port", "0");
    return c;
  }

  /**
   * Returns the options that replace ${name}: an input topic, or the output as results or updates. A fetch waits for
   * no more than the default of max.partition.fetch.bytes, so that the backlog of a single partition never waits.
   */
  private static String connector(Side.Job job, String name) {
    String sink = """
        'topic' = '%1$s-results', 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '%1$s',
        'properties.transaction.timeout.ms' = '600000', 'properties.batch.size' = '262144', 'properties.linger.ms' = '20',
        """;
    String options = switch (name) {
      case "results" -> sink + "'connector' = 'kafka', 'format' = 'json'";
      case "updates" -> sink + """
          'connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json',
          'sink.buffer-flush.max-rows' = '50000', 'sink.buffer-flush.interval' = '%4$d ms'""";
      default -> """
          'connector' = 'kafka', 'topic' = '%1$s-%3$s', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset',
          'properties.group.id' = '%1$s', 'properties.isolation.level' = 'read_committed', 'properties.max.poll.records' = '5000',
          'properties.fetch.min.bytes' = '1048576', 'properties.fetch.max.wait.ms' = '100'""";
    };
    return (options + ", 'properties.bootstrap.servers' = '%2$s'").formatted(job.id(), job.brokers(), name, job.commit().toMillis());
  }

  /** The fixed table of Nexmark's q13. */
  public static final class Labels extends TableFunction<String> {
    private static final long serialVersionUID = 1;
    private transient Map<Long, String> labels;

    @Override
    public void open(FunctionContext context) {
      labels = new HashMap<>();
      for (long slot = 0; slot < 10_000; slot++) {
        labels.put(slot, Long.toString(slot));
      }
    }

    public void eval(Long slot) {
      collect(labels.get(slot));
    }
  }
}
