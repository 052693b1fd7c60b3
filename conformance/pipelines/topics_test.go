package pipelines

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// topics is a test's view of a cluster's topics, through a client that is not Millrace's.
type topics struct {
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	addrs  []string
}

func topicsOf(t *testing.T, k *kafka.Cluster) *topics { return newTopics(t, k.Plain) }

func newTopics(t *testing.T, addrs []string) *topics {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.UnknownTopicRetries(-1)) // brokers hear of a new topic one after the other
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &topics{t, client, kadm.NewClient(client), addrs}
}

// create makes a topic; configs are name, value, name, value.
func (ts *topics) create(name string, partitions int32, configs ...string) {
	ts.t.Helper()
	set := map[string]*string{}
	for pair := range slices.Chunk(configs, 2) {
		set[pair[0]] = &pair[1]
	}
	if _, err := ts.admin.CreateTopic(ts.t.Context(), partitions, -1, set, name); err != nil {
		ts.t.Fatalf("create %s: %v", name, err)
	}
}

func (ts *topics) remove(name string) {
	ts.t.Helper()
	if _, err := ts.admin.DeleteTopic(ts.t.Context(), name); err != nil {
		ts.t.Fatalf("delete %s: %v", name, err)
	}
	ts.client.PurgeTopicsFromClient(name) // or it writes to the id that is gone
}

// write appends values to a partition, in order, and returns when Kafka has them.
func (ts *topics) write(name string, partition int32, values ...string) {
	ts.t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: name, Partition: partition, Value: []byte(v)})
	}
	if err := ts.client.ProduceSync(ts.t.Context(), records...).FirstErr(); err != nil {
		ts.t.Fatalf("write to %s/%d: %v", name, partition, err)
	}
}

// committed returns how many records of a topic a group has committed.
func (ts *topics) committed(group, topic string) (n int64) {
	ts.t.Helper()
	testwait.Until(ts.t, "committed offsets", func() bool {
		offsets, err := ts.admin.FetchOffsets(ts.t.Context(), group)
		n = 0
		for _, o := range offsets[topic] {
			n += o.At
		}
		return err == nil && offsets.Ok()
	})
	return n
}

// rows returns the values of a topic's committed records as it ends now, sorted.
func (ts *topics) rows(name string) []string {
	ts.t.Helper()
	rows := []string{}
	for _, r := range ts.records(name) {
		rows = append(rows, string(r.Value))
	}
	slices.Sort(rows)
	return rows
}

// records returns a topic's committed records as it ends now.
func (ts *topics) records(name string) []*kgo.Record {
	ts.t.Helper()
	ctx, cancel := context.WithTimeout(ts.t.Context(), testwait.Limit)
	defer cancel()
	var ends kadm.ListedOffsets
	testwait.Until(ts.t, "end of "+name, func() bool {
		var err error
		ends, err = ts.admin.ListCommittedOffsets(ctx, name)
		return err == nil && ends.Error() == nil
	})
	left := map[int32]int64{}
	from := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition], from[o.Partition] = o.Offset, kgo.NewOffset().AtStart()
		}
	})
	if len(left) == 0 {
		return nil
	}
	// With the markers of transactions the last offset is always seen.
	reader, err := kgo.NewClient(kgo.SeedBrokers(ts.addrs...), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		ts.t.Fatal(err)
	}
	defer reader.Close()
	var all []*kgo.Record
	for len(left) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			ts.t.Fatalf("read %s: %v, with %v to go", name, err, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
		})
	}
	return all
}
