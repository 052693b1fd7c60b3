package log

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// commitEverywhere commits one transaction through each producer, with a record for each topic.
func commitEverywhere(t *testing.T, producers []*kgo.Client, topics []string) {
	t.Helper()
	errs := make(chan error, len(producers))
	for _, p := range producers {
		ctx := within(t)
		go func() {
			err := p.BeginTransaction()
			for _, topic := range topics {
				if err == nil {
					err = p.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
				}
			}
			if err == nil {
				err = p.EndTransaction(ctx, kgo.TryCommit)
			}
			errs <- err
		}()
	}
	for range producers {
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
	}
}

// With two nodes that reached the controller but not each other, a transaction with its
// coordinator on one and a partition on the other waited until the link returned.
func TestTransactionsPassACutLink(t *testing.T) {
	testseed.Long(t)
	for name, cut := range map[string]func(controller, a, b int32) [][2]int32{
		"both ways":           func(_, a, b int32) [][2]int32 { return [][2]int32{{a, b}, {b, a}} },
		"one way":             func(_, a, b int32) [][2]int32 { return [][2]int32{{a, b}} },
		"from the controller": func(controller, a, _ int32) [][2]int32 { return [][2]int32{{controller, a}} },
		"to the controller":   func(controller, a, _ int32) [][2]int32 { return [][2]int32{{a, controller}} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, shortSessions, spreadLeaders, func(o *Options) { o.Cluster.maxLag = 2 * time.Second })
			topics := []string{"a", "b", "c"}
			var producers []*kgo.Client
			for i, topic := range topics {
				node := int32(i + 1)
				createLedBy(c, topic, node, node%3+1, (node+1)%3+1)
				id := keyLedBy(c, topicname.TransactionState, topic, node)
				producers = append(producers, c.client(kgo.TransactionalID(id), kgo.MetadataMinAge(100*time.Millisecond)))
			}
			commitEverywhere(t, producers, topics)

			controller := c.controller()
			links := cut(controller, controller%3+1, (controller+1)%3+1)
			for _, l := range links {
				c.Cut(l[0], l[1])
			}
			for range 2 { // the second needs the markers of the first
				commitEverywhere(t, producers, topics)
			}
			consume(t, c.client(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 27)

			from, to := links[0][0], links[0][1]
			c.awaitOnAll("the cut in the status", func(n *Node) bool {
				return slices.ContainsFunc(n.observer.Status(within(t)).Cuts, func(cut clusterapi.Cut) bool {
					return cut.From == from && cut.To == to && cut.Via == 6-from-to && !cut.Since.IsZero()
				})
			})
			c.await("the metric", func() bool { return len(scrape(t, c.node(from))[unreachableSince.Name].GetMetric()) == 1 })
			c.Heal()
			c.await("no problems", func() bool {
				s := c.node(1).observer.Status(within(t))
				return len(s.Problems()) == 0
			})
		})
	}
}

// librdkafka consumers never read if their first OffsetFetch met a coordinator that had moved, or
// a cluster without a controller.
func TestOffsetFetchFindsItsCoordinator(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 3)
	createLedBy(c, "t", 1, 2, 3)
	group := keyLedBy(c, topicname.ConsumerOffsets, "g", 1)
	commitOffset(t, c.node(1), group, "t", 7)
	check := func(when string, got *kmsg.OffsetFetchResponse) {
		t.Helper()
		if got.ErrorCode != 0 || len(got.Topics) != 1 || got.Topics[0].Partitions[0].Offset != 7 {
			t.Errorf("%s: %v, %+v", when, kerr.ErrorForCode(got.ErrorCode), got.Topics)
		}
	}
	named := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	other := dial(t, c.addr(2))
	check("version 1 at another node", ask[*kmsg.OffsetFetchResponse](other, 1, named))
	batched := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}
	if got := ask[*kmsg.OffsetFetchResponse](other, 9, batched).Groups[0]; got.ErrorCode != 0 || got.Topics[0].Partitions[0].Offset != 7 {
		t.Errorf("version 9 at another node: %+v", got)
	}

	c.kill(1, 3)
	other.send(7, named)
	c.start(1, 3)
	resp, err := other.receive(named)
	if err != nil {
		t.Fatal(err)
	}
	check("through an outage", resp.(*kmsg.OffsetFetchResponse))
}

func TestStatusSaysSinceWhen(t *testing.T) {
	testseed.Slow(t)
	c := newCopyingCluster(t)
	newCopies(c, "alone", []int32{3})
	c.stop(3)
	c.await("the times", func() bool {
		s := c.node(1).observer.Status(within(t))
		return !s.Node(3).Since.IsZero() && s.Node(2).Since.IsZero() && len(s.Cuts) == 0 &&
			!s.Replication.OfflineSince.IsZero() && !s.Replication.UnderReplicatedSince.IsZero()
	})
}
