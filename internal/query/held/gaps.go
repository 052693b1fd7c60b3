package held

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// gapWatch notices if compaction has removed any of the offsets that are fetched from one topic. Unlike a comparison
// with delete.retention.ms, that needs neither a clock nor the right to see the topic's settings.
//
// It looks at the responses, since a fetcher's results also lack markers and aborted records. So it also sees their leader epochs.
type gapWatch struct {
	client.Cluster
	found  atomic.Bool
	epochs []atomic.Int32 // by partition, the greatest of its batches
}

// Broker implements client.Cluster.
func (w *gapWatch) Broker(id int32) kmsg.Requestor {
	return watchedBroker{w.Cluster.Broker(id), w}
}

type watchedBroker struct {
	broker kmsg.Requestor
	watch  *gapWatch
}

func (b watchedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.broker.Request(ctx, req)
	fetch, ok := req.(*kmsg.FetchRequest)
	if err != nil || !ok {
		return resp, err
	}
	from := map[int32]int64{}
	for _, p := range fetch.Topics[0].Partitions {
		from[p.Partition] = p.FetchOffset
	}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			b.watch.observe(p.Partition, p.RecordBatches, from[p.Partition])
		}
	}
	return resp, nil
}

// observe takes the batches of a fetch from the offset next. A partition has one fetch at a time.
func (w *gapWatch) observe(partition int32, batches []byte, next int64) {
	for {
		h, err := record.ParseHeader(batches)
		if err != nil || h.Size() > len(batches) {
			return // the fetcher asks for the rest again
		}
		if h.BaseOffset > next || h.Count <= h.LastOffsetDelta {
			w.found.Store(true)
		}
		if int(partition) < len(w.epochs) && h.LeaderEpoch > w.epochs[partition].Load() {
			w.epochs[partition].Store(h.LeaderEpoch)
		}
		next = h.LastOffset() + 1
		batches = batches[h.Size():]
	}
}
