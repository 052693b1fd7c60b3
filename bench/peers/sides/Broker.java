import java.nio.file.Files;
import java.nio.file.Path;
import kafka.Kafka;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.utils.Time;

/** Apache Kafka as one node. The argument is its controller's address. */
public final class Broker {
  private static final String SETTINGS = """
      process.roles=broker,controller
      node.id=1
      listeners=PLAINTEXT://%1$s,CONTROLLER://%2$s
      controller.quorum.voters=1@%2$s
      controller.listener.names=CONTROLLER
      log.dirs=%3$s
      log.segment.delete.delay.ms=0
      auto.create.topics.enable=false
      offsets.topic.num.partitions=4
      offsets.topic.replication.factor=1
      transaction.state.log.num.partitions=4
      transaction.state.log.replication.factor=1
      transaction.state.log.min.isr=1
      share.coordinator.state.topic.num.partitions=4
      share.coordinator.state.topic.replication.factor=1
      share.coordinator.state.topic.min.isr=1
      group.share.assignment.interval.ms=0
      group.initial.rebalance.delay.ms=0
      """;

  private Broker() {}

  public static void main(String[] args) {
    Side.serve(job -> {
      Path file = job.dir().resolve("server.properties");
      Files.writeString(file, SETTINGS.formatted(job.brokers(), args[0], job.dir().resolve("data")));
      StorageTool.execute(new String[] {"format", "--cluster-id=" + Uuid.randomUuid(), "--config=" + file}, System.err);
      KafkaConfig config = KafkaConfig.fromProps(Kafka.getPropsFromArgs(new String[] {file.toString()}));
      KafkaRaftServer server = new KafkaRaftServer(config, Time.SYSTEM);
      server.startup();
      return server::shutdown;
    });
  }
}
