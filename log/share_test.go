package log

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func shareConsumer(topic string) []kgo.Opt {
	return []kgo.Opt{kgo.ShareGroup("g"), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(20 * time.Millisecond)}
}

// configureShares sets configs of the group g, given as keys and values in turn.
func configureShares(t testing.TB, to kmsg.Requestor, configs ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"}
	for pair := range slices.Chunk(configs, 2) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	if resp, err := req.RequestWith(context.Background(), to); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
}

// acceptShared accepts records until it has seen all of want. They may come twice, but no others may come.
func acceptShared(t *testing.T, cl *kgo.Client, want []string) {
	t.Helper()
	ctx := within(t)
	for seen := map[string]bool{}; len(seen) < len(want); {
		for _, r := range cl.PollFetches(ctx).Records() {
			if seen[string(r.Value)] = true; !slices.Contains(want, string(r.Value)) {
				t.Fatalf("%s came unexpectedly", r.Value)
			}
			r.Ack(kgo.AckAccept)
		}
		if err := cl.FlushAcks(ctx); err != nil || ctx.Err() != nil {
			t.Fatalf("after %d of %d records: %v", len(seen), len(want), err)
		}
	}
}

func TestShareConsumer(t *testing.T) {
	t.Parallel()
	n, addr := newNode(t)
	createTopic(t, addr, "jobs", 3, nil)
	producer := client(t, addr)
	configureShares(t, producer, "share.auto.offset.reset", "earliest", "share.partition.max.record.locks", "100")
	produce(t, producer, "jobs", numbered("v", 1000)...)
	acceptShared(t, client(t, addr, shareConsumer("jobs")...), numbered("v", 1000))
	if s := n.broker.ShareStats(); s.Accepted != 1000 {
		t.Errorf("%+v", s)
	}
}

// Members outnumber partitions, and release every record once.
func TestShareConsumersCompete(t *testing.T) {
	t.Parallel()
	const batches, size = 40, 10
	n, addr := newNode(t)
	shareTopic(t, n, slices.Repeat([][]byte{sizedBatch(size, 500)}, batches)...)
	ctx, done := context.WithCancel(within(t))
	defer done()
	var accepted [batches * size]atomic.Bool
	var total atomic.Int32
	var members sync.WaitGroup
	for range 4 {
		cl := client(t, addr, append(shareConsumer("jobs"), kgo.ShareMaxRecords(size))...)
		members.Go(func() {
			for ctx.Err() == nil {
				for _, r := range cl.PollFetches(ctx).Records() {
					if r.DeliveryCount() == 1 {
						r.Ack(kgo.AckRelease)
					} else if r.Ack(kgo.AckAccept); accepted[r.Offset].Swap(true) {
						t.Errorf("offset %d came after it was accepted", r.Offset)
					} else if total.Add(1) == batches*size {
						done()
					}
				}
			}
		})
	}
	if members.Wait(); total.Load() != batches*size {
		t.Errorf("%d records were accepted: %+v", total.Load(), n.broker.ShareStats())
	}
}

func TestShareConsumerFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	createTopic(t, c.addr(1), "jobs", 1, nil)
	producer := c.client()
	configureShares(t, producer, "share.auto.offset.reset", "earliest")
	index := c.image().Index()
	c.awaitOnAll("the config", func(n *Node) bool { return n.meta.Image().Index() >= index })
	consumer := c.client(shareConsumer("jobs")...)
	produce(t, producer, "jobs", numbered("before", 50)...)
	acceptShared(t, consumer, numbered("before", 50))
	c.awaitInSync()
	c.stop(c.leader("jobs", 0))
	produce(t, producer, "jobs", numbered("after", 50)...)
	acceptShared(t, consumer, numbered("after", 50))
}
