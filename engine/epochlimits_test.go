package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// slowLog ends transactions that write more than it takes within their timeout, as a
// coordinator does.
type slowLog struct {
	client.Cluster
	most     int64
	written  atomic.Int64
	timeouts atomic.Int32
}

func (s *slowLog) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.InitProducerIDRequest:
		s.written.Store(0)
	case *kmsg.EndTxnRequest:
		if req.Commit && s.written.Load() > s.most {
			s.timeouts.Add(1)
			resp := req.ResponseKind().(*kmsg.EndTxnResponse)
			resp.ErrorCode = kerr.InvalidProducerEpoch.Code
			return resp, nil
		}
		s.written.Store(0)
	}
	return s.Cluster.Request(ctx, req)
}

func (s *slowLog) Broker(id int32) kmsg.Requestor { return slowBroker{s, s.Cluster.Broker(id)} }

type slowBroker struct {
	s  *slowLog
	to kmsg.Requestor
}

func (b slowBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if f, ok := req.(*kmsg.FetchRequest); ok {
		f.MaxBytes = 1 << 30 // kfake omits the aborted transactions of the partition that fills a response
	}
	if p, ok := req.(*kmsg.ProduceRequest); ok {
		for _, topic := range p.Topics {
			for _, part := range topic.Partitions {
				b.s.written.Add(int64(len(part.Records)))
			}
		}
	}
	return b.to.Request(ctx, req)
}

// Over a log that takes 30 KB a second, the epoch with a backlog took longer than its
// transaction's timeout, and so did each repetition of it.
func TestEpochsFitASlowLog(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	pad := strings.Repeat("x", 2000)
	splits := rowsFor(4, 1, 3000)
	for i := range splits[0] {
		splits[0][i].key = fmt.Sprint(splits[0][i].key, "-", i, pad)
	}
	src := &memSource{splits: splits, step: 10}
	src.gate = func(int, int) error {
		time.Sleep(200 * time.Microsecond)
		return nil
	}
	g := newTestGraph("slow", src)
	g.graph.Options.EpochMax = 30 * time.Second
	slow := &slowLog{Cluster: newCluster(t), most: 4 << 20}
	p := openPipeline(t, g, slow, t.TempDir())
	// Queued rows belong to the epoch. If slow tasks let all input queue up, only a longer timeout helps, which slowLog ignores.
	p.shard.ExchangeBytes = 256 << 10
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := g.sums.sorted(), closedSums(src.splits); !slices.Equal(got, want) {
		t.Errorf("sums differ: %d rows, want %d", len(got), len(want))
	}
	if slow.timeouts.Load() == 0 {
		t.Error("no epoch was too large")
	}
}
