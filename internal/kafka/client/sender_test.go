package client

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// measured counts the Produce requests that exceed Azure Event Hubs' limit.
type measured struct {
	Cluster
	tooLarge *atomic.Int32
}

func (m measured) Broker(id int32) kmsg.Requestor {
	return measuredBroker{m.Cluster.Broker(id), m.tooLarge}
}

type measuredBroker struct {
	kmsg.Requestor
	tooLarge *atomic.Int32
}

func (b measuredBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Produce.Int16() && len(req.AppendTo(nil)) > 1_046_528 {
		b.tooLarge.Add(1)
	}
	return b.Requestor.Request(ctx, req)
}

// Produce requests reached 16 MiB, and some clusters close the connection above 1 MB.
func TestRequestsStaySmall(t *testing.T) {
	eachCluster(t, topics{"out": 40}, func(t *testing.T, cluster Cluster) {
		m := measured{cluster, &atomic.Int32{}}
		p := newTestClient(m).NewProducer(ProducerOptions{})
		defer p.Close()
		for partition := range int32(40) {
			if err := p.Append("out", partition, 1, nil, make([]byte, 600_000)); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Flush(testwait.Context(t)); err != nil || m.tooLarge.Load() > 0 {
			t.Fatalf("%d requests were too large; %v", m.tooLarge.Load(), err)
		}
		for partition := range int32(40) {
			if end := p.Written(TopicPartition{"out", partition}); end != 1 {
				t.Errorf("partition %d ends at %d", partition, end)
			}
		}
	})
}

// A response that names topics by id gave the error "/0: ILLEGAL_GENERATION".
func TestRefusedOffsetsNameTheirTopic(t *testing.T) {
	t.Parallel()
	eachCluster(t, topics{"orders": 1}, func(t *testing.T, cluster Cluster) {
		c, ctx := newTestClient(cluster), testwait.Context(t)
		p := c.NewTxnProducer(TxnOptions{TransactionalID: "t"})
		defer p.Close()
		group := c.NewGroup(GroupOptions{Group: "g", Topics: []string{"orders"}})
		defer group.Close(ctx)
		gen, err := group.Join(ctx)
		if err := errors.Join(err, p.Init(ctx)); err != nil {
			t.Fatal(err)
		}
		stale, offsets := gen.GroupMeta, map[TopicPartition]Committed{{"orders", 0}: {LeaderEpoch: -1}}
		stale.Generation++
		for _, err := range []error{c.CommitOffsets(ctx, stale, offsets), p.CommitOffsets(ctx, stale, offsets)} {
			if !errors.Is(err, ErrGeneration) || !strings.Contains(err.Error(), "orders/0") {
				t.Error(err)
			}
		}
	})
}
