package broker

import (
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/replica"
)

// abortTracker tells which batches of one read belong to aborted transactions. It must see them all, in order.
type abortTracker struct {
	ahead    []replica.AbortedTransaction // those that have not begun yet
	aborting map[int64]bool               // by producer
}

func newAbortTracker(aborted []replica.AbortedTransaction) abortTracker {
	return abortTracker{aborted, map[int64]bool{}}
}

// isAborted reports whether the next batch holds the records of an aborted transaction.
func (t *abortTracker) isAborted(h *record.Header) bool {
	for ; len(t.ahead) > 0 && t.ahead[0].FirstOffset <= h.LastOffset(); t.ahead = t.ahead[1:] {
		t.aborting[t.ahead[0].ProducerID] = true
	}
	if h.Control() {
		delete(t.aborting, h.ProducerID)
	}
	return h.Transactional() && t.aborting[h.ProducerID]
}
