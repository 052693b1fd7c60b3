package soak

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// recreated names two topics, whose leader epochs are unrelated.
const recreated = "recreated"

// missedTombstone keeps a node away until a key's tombstone is gone from the others (Redpanda 28087).
func missedTombstone(tr *trial) {
	const name, key = "tombstones", "the deleted key"
	away := tr.follower()
	tr.createOn(name, append(tr.Others(away), away), "cleanup.policy=compact", "segment.bytes=1024", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1000")
	cl := tr.Client(kgo.DefaultProduceTopic(name), kgo.ProducerBatchCompression(kgo.NoCompression()))
	tr.produce(cl, kgo.KeyStringRecord(key, "value"), kgo.KeyStringRecord("kept", "value"))
	p, _ := tr.View().Newest(name, 0)
	hasKey := func(n *cluster.Node) bool {
		return slices.ContainsFunc(tr.glob(n.PartitionDir(p), "*.log"), func(segment string) bool {
			b, err := os.ReadFile(segment)
			return err != nil || bytes.Contains(b, []byte(key)) // an error means that compaction is under way
		})
	}
	tr.fault("kill %v", away)
	away.Kill()
	tr.AwaitFailover(away)
	tr.produce(cl, &kgo.Record{Key: []byte(key)})
	tr.Await("compaction to remove the tombstone", func() error {
		tr.produce(cl, kgo.KeySliceRecord([]byte("filler"), make([]byte, 300)))
		if slices.ContainsFunc(tr.Others(), hasKey) {
			return errors.New("a running node still has the key")
		}
		return nil
	})
	if !hasKey(away) {
		tr.t.Fatalf("%v never had the key", away)
	}
	away.Start() // the comparison of replicas finds the key if it survives
}

// recreatedTopic lets a node return with the records and the group offset of a topic whose name now belongs
// to another (franz-go 1426).
func recreatedTopic(tr *trial) {
	const group = "of-recreated"
	fill := func(values ...string) {
		tr.createOn(recreated, tr.Nodes())
		cl := tr.Client(kgo.DefaultProduceTopic(recreated))
		for _, v := range values {
			tr.produce(cl, kgo.StringRecord(v))
		}
	}
	fill("old 1", "old 2")
	admin := kadm.NewClient(tr.Client())
	var offsets kadm.Offsets
	offsets.AddOffset(recreated, 0, 2, -1)
	tr.must(admin.CommitAllOffsets(tr.ctx, group, offsets))
	old, _ := tr.View().Newest(recreated, 0)
	coordinator := admin.FindGroupCoordinators(tr.ctx, group)[group]
	tr.must(coordinator.Err)
	away := tr.Node(coordinator.NodeID)

	tr.fault("kill %v and recreate a topic", away)
	away.Kill()
	tr.AwaitFailover(away)
	_, err := kadm.NewClient(tr.Client()).DeleteTopic(tr.ctx, recreated)
	tr.must(err)
	fill("new 1", "new 2", "new 3")
	away.Start()
	tr.awaitRecovery()

	tr.expectValues(recreated, "new 1", "new 2", "new 3")
	fetched, err := admin.FetchOffsets(tr.ctx, group)
	if o, found := fetched.Lookup(recreated, 0); found || err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		tr.t.Errorf("the group has offset %d in the new topic (error: %v)", o.At, err)
	}
	tr.Await("the old topic's files to be removed", func() error {
		if files := tr.glob(away.PartitionDir(old), "*"); len(files) > 0 {
			return fmt.Errorf("found %v", files)
		}
		return nil
	})
}

// createOn creates a topic with one partition on the given nodes.
func (tr *trial) createOn(name string, nodes []*cluster.Node, configs ...string) {
	tr.t.Helper()
	rt := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: make([]kmsg.CreateTopicsRequestTopicReplicaAssignment, 1)}
	for _, n := range nodes {
		rt.ReplicaAssignment[0].Replicas = append(rt.ReplicaAssignment[0].Replicas, n.ID())
	}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(tr.ctx, tr.Client())
	tr.must(err)
	tr.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// produce writes records that are not part of the history.
func (tr *trial) produce(cl *kgo.Client, records ...*kgo.Record) {
	tr.t.Helper()
	defer time.AfterFunc(testwait.Limit, cl.Close).Stop() // a context does not end an idempotent write
	tr.must(cl.ProduceSync(tr.ctx, records...).FirstErr())
}

// expectValues reads a topic of one partition with read_committed, up to its high watermark.
func (tr *trial) expectValues(name string, want ...string) {
	tr.t.Helper()
	got := tr.values(name)
	if !slices.Equal(got, want) {
		tr.t.Errorf("%s has %q, want %q", name, got, want)
	}
}

// values returns the committed values of a topic with one partition. It waits for open transactions.
func (tr *trial) values(name string) (values []string) {
	tr.t.Helper()
	var end, next int64
	tr.Await("the end offset of "+name, func() (err error) {
		p, _ := tr.View().Newest(name, 0)
		end, err = tr.ListOffset(p, cluster.Latest)
		return err
	})
	cl := tr.client(kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer cl.Close()
	tr.Await("the records of "+name, func() error {
		for _, r := range cl.PollFetches(within(tr.ctx, time.Second)).Records() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
		if next < end {
			return fmt.Errorf("read up to offset %d of %d", next, end)
		}
		return nil
	})
	return values
}
