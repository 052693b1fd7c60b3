import java.io.StringReader;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.mirror.MirrorMaker;

/** MirrorMaker 2, with large batches and without heartbeats or checkpoints. A job's brokers are the source's and the target's. */
public final class Mirror {
  private static final String SETTINGS = """
      clusters=%1$s,target
      %1$s.bootstrap.servers=%2$s
      target.bootstrap.servers=%3$s
      %1$s->target.enabled=true
      %1$s->target.topics=%1$s-bid
      target.producer.batch.size=262144
      emit.heartbeats.enabled=false
      emit.checkpoints.enabled=false
      sync.topic.acls.enabled=false
      replication.factor=1
      checkpoints.topic.replication.factor=1
      heartbeats.topic.replication.factor=1
      offset-syncs.topic.replication.factor=1
      offset.storage.replication.factor=1
      status.storage.replication.factor=1
      config.storage.replication.factor=1
      plugin.discovery=service_load
      """;

  private Mirror() {}

  public static void main(String[] args) {
    Side.serve(job -> {
      String[] brokers = job.brokers().split(",");
      Properties settings = new Properties();
      settings.load(new StringReader(SETTINGS.formatted(job.id(), brokers[0], brokers[1])));
      MirrorMaker mirror = new MirrorMaker(Utils.propsToStringMap(settings), List.of("target"));
      mirror.start();
      return mirror::stop;
    });
  }
}
