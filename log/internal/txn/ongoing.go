package txn

import "sync"

// ongoing caches the partitions of ongoing transactions, as installed by the cores, so
// that only a transaction's first batch for each partition has to call a core.
type ongoing struct {
	mu         sync.RWMutex
	byProducer map[int64]*running
}

type running struct {
	coordinator     int32 // partition of __transaction_state
	transactionalID string
	epoch           int16
	partitions      map[TopicPartition]struct{}
}

func newOngoing() *ongoing { return &ongoing{byProducer: map[int64]*running{}} }

// has reports whether the write is known to belong to an ongoing transaction.
func (o *ongoing) has(w *Write) bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	r := o.byProducer[w.ProducerID]
	if r == nil || r.epoch != w.ProducerEpoch || r.transactionalID != w.TransactionalID {
		return false
	}
	_, ok := r.partitions[TopicPartition{w.Topic, w.Partition}]
	return ok
}

func (o *ongoing) began(coordinator int32, b Began) {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := o.byProducer[b.ProducerID]
	if r == nil || r.epoch != b.ProducerEpoch || r.transactionalID != b.TransactionalID {
		r = &running{coordinator: coordinator, transactionalID: b.TransactionalID,
			epoch: b.ProducerEpoch, partitions: map[TopicPartition]struct{}{}}
		o.byProducer[b.ProducerID] = r
	}
	for _, p := range b.Partitions {
		r.partitions[p] = struct{}{}
	}
}

func (o *ongoing) ended(e Ended) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byProducer, e.ProducerID)
}

// reset drops the entries of a core that has stopped.
func (o *ongoing) reset(coordinator int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, r := range o.byProducer {
		if r.coordinator == coordinator {
			delete(o.byProducer, id)
		}
	}
}
