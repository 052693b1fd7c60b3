package producertest

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// gate is a Cluster that keeps the first attempts of batches 1 to 5 in flight, by withholding their answers.
// It hides topic configs, so that only the broker refuses records.
type gate struct {
	client.Cluster
	lost map[int]bool // batches whose withheld answer never arrives

	resume   chan struct{} // closing it lets the middle batch reach the broker
	release  chan struct{} // closing it delivers the answers
	answered chan error    // the outcome of each withheld attempt

	attempts [batches]atomic.Int32
	acked    [batches]atomic.Bool
	early    atomic.Bool // a batch was sent beside the first, or five ahead of an unacknowledged one
}

func (g *gate) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.DescribeConfigs.Int16() {
		return nil, client.ErrNotAuthorized
	}
	return g.Cluster.Request(ctx, req)
}

func (g *gate) Broker(id int32) kmsg.Requestor { return gatedBroker{g, g.Cluster.Broker(id)} }

type gatedBroker struct {
	*gate
	to kmsg.Requestor
}

func (b gatedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	h, err := record.ParseHeader(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
	if err != nil {
		return nil, err
	}
	n := int(h.BaseSequence / perBatch)
	if n > 0 && !b.acked[max(n-inFlight, 0)].Load() {
		b.early.Store(true)
	}
	withheld := b.attempts[n].Add(1) == 1 && n >= 1 && n <= inFlight
	if withheld && n == middle {
		await(ctx, b.resume)
	}
	resp, err := b.to.Request(ctx, req)
	outcome := err
	if err == nil {
		outcome = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if withheld {
		b.answered <- outcome
		await(ctx, b.release)
		if b.lost[n] {
			return nil, errors.New("the answer was lost")
		}
	}
	if outcome == nil {
		b.acked[n].Store(true)
	}
	return resp, err
}

func await(ctx context.Context, closed <-chan struct{}) {
	select {
	case <-closed:
	case <-ctx.Done():
	}
}
