package broker

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
)

// Bounds of firstBatches. Clients retry within a second, and each attempt renews the entry.
const (
	firstBatchMemory = 30 * time.Second
	maxFirstBatches  = 100_000
)

// firstBatches remembers producers whose first batch for a partition was refused for the
// moment: no leader yet, too few replicas, no coordinator. The zero value is ready for
// concurrent use.
//
// A log lets an unknown producer start at any sequence, since it may have forgotten it. If
// the obstacle went away before the second batch in flight, that one would be stored and the
// first be out of order forever. So these producers must start at 0.
type firstBatches struct {
	any atomic.Bool // spares other batches the lock

	mu      sync.Mutex
	refused map[firstBatch]time.Time
	pruned  time.Time
}

type firstBatch struct {
	topic         meta.ID
	partition     int32
	producerID    int64
	producerEpoch int16
}

// refuse notes that a batch was not appended because of err.
func (f *firstBatches) refuse(topic meta.ID, partition int32, batch []byte, err error) {
	h, invalid := record.ParseHeader(batch)
	if code, _ := errorCode(err); invalid != nil || h.ProducerID < 0 || h.BaseSequence != 0 || !kerr.TypedErrorForCode(code).Retriable {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.prune()
	if f.refused == nil {
		f.refused = map[firstBatch]time.Time{}
	}
	if len(f.refused) < maxFirstBatches {
		f.refused[firstBatch{topic, partition, h.ProducerID, h.ProducerEpoch}] = time.Now()
		f.any.Store(true)
	}
}

// awaited reports whether the first batch of h's producer was recently refused.
func (f *firstBatches) awaited(topic meta.ID, partition int32, h *record.Header) bool {
	if !f.any.Load() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.prune()
	_, ok := f.refused[firstBatch{topic, partition, h.ProducerID, h.ProducerEpoch}]
	return ok
}

// prune drops old entries now and then. The caller holds mu.
func (f *firstBatches) prune() {
	if now := time.Now(); now.Sub(f.pruned) > firstBatchMemory {
		maps.DeleteFunc(f.refused, func(_ firstBatch, at time.Time) bool { return now.Sub(at) > firstBatchMemory })
		f.pruned = now
		f.any.Store(len(f.refused) > 0)
	}
}
