package client

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxInFlight is how many of a producer's batches a partition remembers, to recognise their retries.
	maxInFlight = 5
	// rememberedFor is how long after an acknowledgement a broker is trusted to know the producer.
	// Kafka's default for producer.id.expiration.ms is a day.
	rememberedFor = 10 * time.Minute
)

// outgoing is one attempt to write a batch: a partition's part in a Produce.
//
// With one at a time, a partition would move one batch per round trip. So several are in flight,
// and the broker's check of sequence numbers refuses all that follow a failed one.
//
//  1. Only the first maxInFlight batches of a queue are sent, so the broker recognises every retry.
//  2. A batch follows another only to the same broker, and once it cannot overtake (onOrderedKey).
//  3. A broker that does not know the producer accepts any sequence number. So the first batch of a
//     producer, of a transaction or after a long pause goes alone.
//  4. Outcomes are handled in the order of sending. Those behind a failure are ignored. Once all have
//     arrived, the failed batch goes alone, and then the others are sent again.
type outgoing struct {
	q      *queue
	batch  *closedBatch
	topic  *Topic // the metadata that named the leader
	leader int32
	behind bool // an earlier batch was in flight when this one was sent

	// The rest is guarded by accumulator.mu.
	ordered bool // later requests reach the broker after this one
	done    bool
	answer  *kmsg.ProduceResponseTopicPartition
	err     error // of the whole request
}

// onOrderedKey is the context key of a func() that a Cluster calls once no later Produce can overtake
// this one. It is in the context so that it passes through a Cluster's wrappers. A Cluster that keeps
// no order, such as the in-process log, never calls it, and gets a partition's batches one at a time.
type onOrderedKey struct{}

// maySend reports whether the queue has a batch that need not wait for those in flight;
// accumulator.mu is held.
func (q *queue) maySend(now time.Time) bool {
	n := len(q.inFlight)
	if n >= min(len(q.ready), maxInFlight) {
		return false
	}
	return n == 0 || q.inFlight[n-1].ordered && now.Sub(q.ackedAt) < rememberedFor
}

// markOrdered lets the next batches follow those of a request.
func (a *accumulator) markOrdered(out []*outgoing) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, o := range out {
		o.ordered = true
		if len(o.q.ready) > len(o.q.inFlight) {
			a.wake.Notify()
		}
	}
}

// completeInOrder handles the outcomes that wait for no earlier one; a.mu is held.
func (a *accumulator) completeInOrder(q *queue) {
	for len(q.inFlight) > 0 && q.inFlight[0].done {
		o := q.inFlight[0]
		q.inFlight = slices.Delete(q.inFlight, 0, 1)
		if o.batch == q.ready[0] { // otherwise an earlier batch has failed
			a.completeBatch(o)
		}
	}
}
