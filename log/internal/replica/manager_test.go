package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

func TestPartitionsFollowTheMetadata(t *testing.T) {
	n := startNode(t, vfstest.NewMem())
	for _, name := range []string{topicname.ConsumerOffsets, topicname.TransactionState} {
		for i := range int32(meta.InternalPartitions) {
			if _, err := n.manager.PartitionByName(name, i); err != nil {
				t.Fatal(err)
			}
		}
	}
	first, err := n.createTopic("a", 2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.manager.Partition(first.ID, 2); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Error(err)
	}
	if _, err := n.meta.CreatePartitions(t.Context(), meta.CreatePartitions{Topics: []meta.MorePartitions{{Name: "a", Count: 3}}}); err != nil {
		t.Fatal(err)
	}
	if err := n.manager.Sync(t.Context(), n.meta.Image().Index()); err != nil {
		t.Fatal(err)
	}
	p, err := n.manager.Partition(first.ID, 2)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, p, batch("x"))
	if err := n.deleteTopic("a"); err != nil {
		t.Fatal(err)
	}
	if _, err := n.manager.Partition(first.ID, 2); !errors.Is(err, kerr.UnknownTopicID) {
		t.Error(err)
	}
	second, err := n.createTopic("a", 3)
	if err != nil {
		t.Fatal(err)
	}
	p, err = n.manager.PartitionByName("a", 2)
	if err != nil || p.TopicID() != second.ID || second.ID == first.ID || p.LogEnd() != 0 {
		t.Errorf("the second a has id %s after %s, and ends at %d, %v", second.ID, first.ID, p.LogEnd(), err)
	}
}

// TestLeaderEpochRisesAtEachRestart restarts in order and by power cut, and finds
// that no (epoch, offset) was used twice.
func TestLeaderEpochRisesAtEachRestart(t *testing.T) {
	disk := vfstest.NewMem()
	rng := rand.New(rand.NewPCG(1, 1))
	for life := range int32(5) {
		n, err := openNode(disk, storage.Always)
		if err != nil {
			t.Fatal(err)
		}
		if life == 0 {
			n.newTopic(t, "a")
		}
		p, err := n.manager.PartitionByName("a", 0)
		if err != nil {
			t.Fatal(err)
		}
		if p.LeaderEpoch() != life || n.meta.Image().TopicByName("a").Partitions[0].LeaderEpoch != life {
			t.Errorf("life %d has leader epoch %d", life, p.LeaderEpoch())
		}
		mustAppend(t, p, batch(fmt.Sprint(life)))
		for epoch := range life + 1 {
			if _, end := p.OffsetForEpoch(epoch); end != int64(epoch)+1 {
				t.Errorf("life %d: epoch %d ends at %d", life, epoch, end)
			}
		}
		if life%2 == 0 {
			crashed := disk.CrashClone(rng)
			n.close()
			disk = crashed
		} else if err := n.close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCleanRestartIsRegistered(t *testing.T) {
	disk := vfstest.NewMem()
	n := startNode(t, disk)
	epoch := n.manager.Broker().Epoch
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	n = startNode(t, disk)
	if b := n.manager.Broker(); b.PreviousEpoch != epoch || b.Epoch <= epoch {
		t.Errorf("registered %+v after epoch %d", b, epoch)
	}
}

// TestUnknownDirectoriesGoToQuarantine leaves directories of topics that the
// metadata does not know, and of one that it knows to be deleted.
func TestUnknownDirectoriesGoToQuarantine(t *testing.T) {
	fs := vfstest.NewMem()
	n := startNode(t, fs)
	gone, err := n.createTopic("gone", 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.deleteTopic("gone"); err != nil {
		t.Fatal(err)
	}
	kept, err := n.createTopic("kept", 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	d, err := storage.Open(storage.Options{FS: fs, Dir: "data", Entries: []string{"metadata"}})
	if err != nil {
		t.Fatal(err)
	}
	unknown := meta.ID{0xee}
	for _, tp := range []storage.TopicPartition{{TopicID: gone.ID}, {TopicID: unknown}, {TopicID: kept.ID, Partition: 9}} {
		if _, err := d.OpenLog(tp.TopicID, tp.Partition, storage.Config{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Close(-1); err != nil {
		t.Fatal(err)
	}
	n = startNode(t, fs)
	held, err := n.disk.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	for _, tp := range held {
		if n.meta.Image().Partition(tp.TopicID, tp.Partition) == nil {
			t.Errorf("%v is still among the topics", tp)
		}
	}
	quarantined, err := fs.List("data/quarantine")
	if err != nil || len(quarantined) != 2 || strings.Contains(fmt.Sprint(quarantined), storage.TopicPartition{TopicID: gone.ID}.String()[:36]) {
		t.Errorf("in quarantine: %q, %v", quarantined, err)
	}
}

// TestDeletionHoldsUpNobody: while the files of 5000 partitions were removed, another
// client waited 15 s for a new topic.
func TestDeletionHoldsUpNobody(t *testing.T) {
	fs := vfstest.NewMem()
	n := startNode(t, fs)
	gone := n.newTopic(t, "gone").TopicID()
	removing := make(chan struct{})
	fs.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpRemoveAll && strings.Contains(name, gone.String()) {
			<-removing
		}
		return nil
	})
	if err := n.deleteTopic("gone"); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, n.newTopic(t, "new"), batch("x"))
	close(removing)
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	names, err := fs.List("data/topics")
	if err != nil || strings.Contains(fmt.Sprint(names), gone.String()) {
		t.Errorf("left of the topic: %q, %v", names, err)
	}
}

// TestAMissingPartitionIsOutOfService removes the directory of a partition between two
// lives of the node, after a shutdown and after a kill: that one says what is missing, and
// the others work.
func TestAMissingPartitionIsOutOfService(t *testing.T) {
	for _, killed := range []bool{false, true} {
		disk := vfstest.NewMem()
		n := startNode(t, disk)
		topic, err := n.createTopic("a", 2)
		if err != nil {
			t.Fatal(err)
		}
		if killed {
			n.manager.reporter.markOpened(t.Context()) // which it does soon by itself
			disk = disk.KillClone()
		} else if err := n.close(); err != nil {
			t.Fatal(err)
		}
		dir := "data/topics/" + storage.TopicPartition{TopicID: topic.ID, Partition: 1}.String()
		if err := disk.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		n = startNode(t, disk)
		if _, err := n.manager.Partition(topic.ID, 1); !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), dir) {
			t.Errorf("killed=%v: %v", killed, err)
		}
		p, err := n.manager.Partition(topic.ID, 0)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, p, batch("x"))
	}
}

// TestANewPartitionIsMarkedOnce: the configuration of a new topic changes before the metadata
// knows that its partitions have files.
func TestANewPartitionIsMarkedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := openNode(vfstest.NewMem(), storage.Always)
		if err != nil {
			t.Fatal(err)
		}
		defer n.close()
		topic, err := n.createTopic("a", 2)
		if err != nil {
			t.Fatal(err)
		}
		for _, ms := range []string{"60000", "70000"} {
			if _, err := n.meta.AlterConfigs(t.Context(), meta.AlterConfigs{Topics: []meta.ConfigChanges{{Topic: meta.TopicRef{Name: "a"},
				Changes: []meta.ConfigChange{{Key: "retention.ms", Value: ms}}}}}); err != nil {
				t.Fatal(err)
			}
			if err := n.manager.Sync(t.Context(), n.meta.Image().Index()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * markPause)
		for i := range int32(2) {
			if !n.meta.Image().Partition(topic.ID, i).Opened() {
				t.Errorf("partition %d has files, and the metadata does not know", i)
			}
		}
	})
}

// TestAPartitionOpensOnceThereAreFiles: what could not be opened for lack of files or room
// is tried again without a restart.
func TestAPartitionOpensOnceThereAreFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfstest.NewMem()
		n, err := openNode(fs, storage.Always)
		if err != nil {
			t.Fatal(err)
		}
		defer n.close()
		fs.Inject(func(op vfstest.Op, name string) error {
			if op == vfstest.OpCreate && strings.HasSuffix(name, ".log") {
				return syscall.EMFILE
			}
			return nil
		})
		topic, err := n.createTopic("a", 3)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.manager.Partition(topic.ID, 2); !errors.Is(err, kerr.KafkaStorageError) {
			t.Fatal(err)
		}
		time.Sleep(2 * openPause)
		fs.Inject(nil)
		time.Sleep(2 * openPause)
		for i := range int32(3) {
			p, err := n.manager.Partition(topic.ID, i)
			if err != nil {
				t.Fatal(err)
			}
			mustAppend(t, p, batch("x"))
		}
	})
}

// TestLostMetadataRefusesTheStart removes the metadata under partitions: to begin a
// new cluster would make everything there is unknown.
func TestLostMetadataRefusesTheStart(t *testing.T) {
	fs := vfstest.NewMem()
	if err := startNode(t, fs).close(); err != nil {
		t.Fatal(err)
	}
	if err := fs.RemoveAll("data/metadata"); err != nil {
		t.Fatal(err)
	}
	n, err := openNode(fs, storage.Always)
	if err == nil || !strings.Contains(err.Error(), "no metadata") {
		t.Errorf("opened: %v", err)
	}
	n.close()
}

// TestRetention keeps a topic small by size and by age, and honours a config that
// changes while it is open.
func TestRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := openNode(vfstest.NewMem(), storage.Always)
		if err != nil {
			t.Fatal(err)
		}
		defer n.close()
		p := n.newTopic(t, "a", meta.ConfigValue{Key: "segment.bytes", Value: "1024"}, meta.ConfigValue{Key: "retention.bytes", Value: "2000"},
			meta.ConfigValue{Key: "retention.ms", Value: "-1"})
		forever := n.newTopic(t, "b", meta.ConfigValue{Key: "segment.bytes", Value: "1024"}, meta.ConfigValue{Key: "cleanup.policy", Value: "compact"})
		write := func(p *Partition) {
			for range 20 {
				mustAppend(t, p, producerBatchNow(string(make([]byte, 200))))
			}
		}
		write(p)
		write(forever)
		if p.LogStart() != 0 {
			t.Fatal("deleted before its time")
		}
		time.Sleep(61 * time.Second)
		start := p.LogStart()
		if start == 0 || start > 18 {
			t.Errorf("by size the log starts at %d of %d", start, p.LogEnd())
		}
		if _, err := n.meta.AlterConfigs(t.Context(), meta.AlterConfigs{Topics: []meta.ConfigChanges{{Topic: meta.TopicRef{Name: "a"},
			Changes: []meta.ConfigChange{{Key: "retention.ms", Value: "600000"}, {Op: meta.ConfigDelete, Key: "retention.bytes"}}}}}); err != nil {
			t.Fatal(err)
		}
		write(p)
		time.Sleep(8 * time.Minute)
		if p.LogStart() != start {
			t.Errorf("within its ten minutes the log moved from %d to %d", start, p.LogStart())
		}
		time.Sleep(4 * time.Minute)
		if p.LogStart() <= start+15 {
			t.Errorf("after ten minutes the log starts at %d of %d", p.LogStart(), p.LogEnd())
		}
		if forever.LogStart() != 0 {
			t.Errorf("a compacted topic lost what is below %d", forever.LogStart())
		}
	})
}

func producerBatchNow(value string) []byte {
	h := transactional(-1, -1)
	h.Attributes, h.ProducerEpoch = 0, -1
	return producerBatch(h, time.Now().UnixMilli(), value)
}

func TestUntrustedClockDeletesBySizeOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var trusted atomic.Bool
		n, err := openNode(vfstest.NewMem(), storage.Always, func(o *Options) {
			o.ClockTrusted = func(time.Time) bool { return trusted.Load() }
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.close()
		small := meta.ConfigValue{Key: "segment.bytes", Value: "1024"}
		byAge := n.newTopic(t, "a", small, meta.ConfigValue{Key: "retention.ms", Value: "1000"})
		bySize := n.newTopic(t, "b", small, meta.ConfigValue{Key: "retention.bytes", Value: "2000"})
		for range 20 {
			mustAppend(t, byAge, producerBatchNow(string(make([]byte, 200))))
			mustAppend(t, bySize, producerBatchNow(string(make([]byte, 200))))
		}
		time.Sleep(150 * time.Second)
		if byAge.LogStart() != 0 || bySize.LogStart() == 0 {
			t.Errorf("the logs start at %d by age and %d by size", byAge.LogStart(), bySize.LogStart())
		}
		trusted.Store(true)
		time.Sleep(time.Minute)
		if byAge.LogStart() == 0 {
			t.Error("nothing expires although the clock is trusted again")
		}
	})
}

// Recovery adopted a damaged leader epoch, and a lone node then silently refused all appends.
func TestDamagedLeaderEpochIsReported(t *testing.T) {
	fs := vfstest.NewMem()
	p := startNode(t, fs).newTopic(t, "a")
	mustAppend(t, p, batch("kept"))
	mustAppend(t, p, batch("damaged"))
	dir := "data/topics/" + p.log.ID().String()
	restartWith := func(file string, content []byte) (*Partition, error) {
		fs = fs.KillClone()
		if err := vfs.WriteFile(fs, dir+"/"+file, content); err != nil {
			t.Fatal(err)
		}
		return startNode(t, fs).manager.PartitionByName("a", 0)
	}
	_, err := restartWith("00000000000000000000.log", append(placed(0, 0, batch("kept")), placed(1, 1<<20, batch("damaged"))...))
	if !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), dir+"/accept-loss") {
		t.Fatalf("after the damage: %v", err)
	}
	if p, err = restartWith("accept-loss", nil); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, p, batch("next"))
	if got := fmt.Sprint(values(t, p, 0, ReadUncommitted)); got != "[0:kept 1:next]" {
		t.Errorf("the log has %s", got)
	}

	// Two such batches are no flipped bit, and are not given up.
	if _, err := p.log.Append(append(recordAt(2, 99), recordAt(3, 99)...), storage.AppendOptions{Origin: storage.Replication}); err != nil {
		t.Fatal(err)
	}
	if _, err := restartWith("accept-loss", nil); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("with metadata older than the log: %v", err)
	}
}
