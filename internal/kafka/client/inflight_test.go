package client

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// These tests add to internal/testkit/producertest, which needs a cluster.

// intercepted is a Cluster that hands each request for a broker to around, which must call send.
type intercepted struct {
	Cluster
	around func(ctx context.Context, send func())
}

func (c intercepted) Broker(id int32) kmsg.Requestor { return interceptedBroker{c, id} }

type interceptedBroker struct {
	c  intercepted
	id int32
}

func (b interceptedBroker) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	b.c.around(ctx, func() { resp, err = b.c.Cluster.Broker(b.id).Request(ctx, req) })
	return resp, err
}

// commitBatches writes a transaction of n batches to out/0, and returns their values.
func commitBatches(t *testing.T, p *TxnProducer, n int) (values []string) {
	t.Helper()
	for i := range n {
		values = append(values, fmt.Sprintf("%-100d", i))
		if err := p.Append("out", 0, 0, nil, []byte(values[i])); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End(testwait.Context(t), true); err != nil {
		t.Fatal(err)
	}
	return values
}

func sessionWith(t *testing.T, spec TopicSpec) Cluster {
	t.Helper()
	cluster := openNode(t).Session(log.SessionOptions{})
	if err := newTestClient(cluster).EnsureTopics(testwait.Context(t), spec); err != nil {
		t.Fatal(err)
	}
	return cluster
}

func TestAnOvertakingBatchIsSentAgain(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, _ int, cluster Cluster) {
		var requests atomic.Int32
		overtaken := make(chan struct{})
		p := newTxn(t, newTestClient(intercepted{cluster, func(ctx context.Context, send func()) {
			switch requests.Add(1) {
			case 2:
				ctx.Value(onOrderedKey{}).(func())()
				select {
				case <-overtaken:
				case <-ctx.Done():
				}
			case 3:
				defer close(overtaken)
			}
			send()
		}}), "txn")
		want := commitBatches(t, p, 10)
		got, _ := readAll(t, newTestClient(cluster), ReadUncommitted, TopicPartition{"out", 0}, 0)
		if !slices.Equal(got, want) || requests.Load() <= 10 {
			t.Errorf("%d requests wrote %.2q", requests.Load(), got)
		}
	})
}

func TestASessionGetsOneBatchAtATime(t *testing.T) {
	t.Parallel()
	var open atomic.Int32
	cluster := intercepted{sessionWith(t, TopicSpec{Name: "out"}), func(_ context.Context, send func()) {
		if open.Add(1) > 1 {
			t.Error("two batches are in flight, in no order")
		}
		send()
		open.Add(-1)
	}}
	commitBatches(t, newTxn(t, newTestClient(cluster), "txn"), 50)
}

func TestSmallBatchesShareARequest(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	cluster := intercepted{sessionWith(t, TopicSpec{Name: "out", Partitions: 32}), func(_ context.Context, send func()) {
		requests.Add(1)
		send()
	}}
	// The end of an earlier request may wake the sender in the middle of a flush, but not every time.
	p := newTestClient(cluster).NewProducer(ProducerOptions{})
	defer p.Close()
	testwait.Until(t, "a flush with one request", func() bool {
		requests.Store(0)
		for partition := range int32(32) {
			if err := p.Append("out", partition, 0, nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		return p.Flush(testwait.Context(t)) == nil && requests.Load() == 1
	})
}
