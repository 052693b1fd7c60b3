// Package producertest tests internal/kafka/client's producer against a cluster, so that the built-in log and
// Apache Kafka get the same tests: faults while five batches are in flight, and compressed topics.
package producertest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	batches  = 12 // in a trial's transaction
	perBatch = 2
	inFlight = 5
	middle   = 3 // the batch before which a fault strikes
)

// Run runs the tests against three brokers. It creates topics whose names begin with "producer-".
func Run(t *testing.T, seeds []string) {
	run := func(name string, test func(*trial)) {
		t.Run(name, func(t *testing.T) { test(newTrial(t, seeds, "producer-"+name)) })
	}
	run("NoFault", noFault)
	run("LostAnswers", func(t *trial) { lostAnswers(t, 1, 2, 3, 4, 5) })
	run("LostAnswerInTheMiddle", func(t *trial) { lostAnswers(t, middle) })
	run("NewLeader", newLeader)
	run("Fenced", fenced)
	run("TooLarge", tooLarge)
	run("Refused", refused)
	for name, codec := range map[string]record.Codec{
		"producer": record.None, "uncompressed": record.None, "gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd,
	} {
		run(name, func(t *trial) { compressed(t, name, codec) })
	}
}

func noFault(t *trial) {
	t.begin()
	t.finish(nil)
	t.commit()
	for n := 1; n < batches; n++ {
		if sent := t.gate.attempts[n].Load(); sent != 1 {
			t.Errorf("batch %d was sent %d times", n, sent)
		}
	}
}

func lostAnswers(t *trial, lost ...int) {
	for _, n := range lost {
		t.gate.lost[n] = true
	}
	t.begin()
	t.finish(nil)
	t.commit()
}

// newLeader makes the new leader recognise two batches that the old one has stored.
func newLeader(t *trial) {
	t.gate.lost[1] = true
	t.begin()
	t.moveLeader()
	t.finish(kerr.NotLeaderForPartition)
	t.commit()
}

func fenced(t *trial) {
	t.begin()
	successor := t.newProducer(t.conn.Cluster())
	t.must(successor.Append(t.topic, 0, t.messages[0].TimestampMs, []byte("k"), []byte("successor")))
	t.must(successor.End(t.ctx, true))
	t.finish(kerr.InvalidProducerEpoch)
	if err := t.producer.End(t.ctx, true); !errors.Is(err, client.ErrFenced) {
		t.Fatalf("the commit returned %v", err)
	}
	t.expect(successor, "successor")
}

func tooLarge(t *trial) {
	t.configs["max.message.bytes"] = "1600"
	t.messages[middle*perBatch].Value = []byte(strings.Repeat("x", 1100))
	t.begin()
	t.finish(kerr.MessageTooLarge)
	t.commit()
}

func refused(t *trial) {
	t.configs["cleanup.policy"] = "compact"
	bad := &t.messages[middle*perBatch+1]
	bad.Key = nil
	t.begin()
	t.finish(kerr.InvalidRecord)
	err := t.producer.End(t.ctx, true)
	named, ok := errors.AsType[*client.RefusedRecords](err)
	if !ok || len(named.Records) != 1 || !slices.Equal(named.Records[0].Value, bad.Value) {
		t.Fatalf("the commit returned %v", err)
	}
	t.must(t.producer.End(t.ctx, false))
	bad.Key = []byte("k")
	t.append()
	t.commit()
}

// moveLeader gives the partition to its followers.
func (t *trial) moveLeader() {
	admin := t.conn.Admin()
	before, err := t.client.DescribeTopic(t.ctx, t.topic)
	t.must(err)
	old := before.Partitions[0].Leader
	brokers, err := admin.ListBrokers(t.ctx)
	t.must(err)
	others := slices.DeleteFunc(brokers.NodeIDs(), func(id int32) bool { return id == old })
	moved, err := admin.AlterPartitionAssignments(t.ctx, map[string]map[int32][]int32{t.topic: {0: others}})
	t.must(errors.Join(err, moved.Error()))
	// A broker's metadata can be ahead of its partitions, so ask the partition.
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}
	testwait.Until(t, "the old leader to resign", func() bool {
		resp, err := req.RequestWith(t.ctx, t.conn.Cluster().Broker(old))
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == kerr.NotLeaderForPartition.Code
	})
}
