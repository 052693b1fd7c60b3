package held

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

// gapWatch notices if compaction has removed any of the offsets that are fetched from one topic. Unlike a comparison
// with delete.retention.ms, that needs neither a clock nor the right to see the topic's settings.
//
// It looks at the responses, since a fetcher's results also lack markers and aborted records.
type gapWatch struct {
	client.Cluster
	found atomic.Bool
}

// Broker implements client.Cluster.
func (w *gapWatch) Broker(id int32) kmsg.Requestor {
	return watchedBroker{w.Cluster.Broker(id), &w.found}
}

type watchedBroker struct {
	broker kmsg.Requestor
	found  *atomic.Bool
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
			if hasGap(p.RecordBatches, from[p.Partition]) {
				b.found.Store(true)
			}
		}
	}
	return resp, nil
}

// hasGap reports whether batches lack an offset between next and their end.
func hasGap(batches []byte, next int64) bool {
	for {
		h, err := record.ParseHeader(batches)
		if err != nil || h.Size() > len(batches) {
			return false // the fetcher asks for the rest again
		}
		if h.BaseOffset > next || h.Count <= h.LastOffsetDelta {
			return true
		}
		next = h.LastOffset() + 1
		batches = batches[h.Size():]
	}
}
