package broker

import (
	"github.com/millrace/millrace/internal/kafka/buffers"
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

// hideAborted empties the aborted batches of a read, as compaction would. Their headers stay, so that a client moves past them.
func (f *fetchState) hideAborted(part *fetchPart, r replica.FetchResult) (replica.FetchResult, error) {
	if r.Unread != nil {
		var err error
		if r, err = f.readStored(part, r); err != nil || len(r.Batches) == 0 {
			return r, err
		}
	}
	all, kept := r.Batches, buffers.Get(len(r.Batches))[:0]
	aborts := newAbortTracker(r.Aborted)
	for rest := all; len(rest) > 0; {
		h, _ := record.ParseHeader(rest) // the log has checked it
		if aborts.isAborted(&h) {
			kept = record.AppendEmpty(kept, h)
		} else {
			kept = append(kept, rest[:h.Size()]...)
		}
		rest = rest[h.Size():]
	}
	buffers.Put(all, f.c.opts.Strict)
	r.Batches = kept
	return r, nil
}

// readStored repeats a read whose batches were left in their file. If memory is short, the result has no batches.
func (f *fetchState) readStored(part *fetchPart, r replica.FetchResult) (replica.FetchResult, error) {
	size := r.Unread.Size
	r.Unread.Close()
	r.Unread, r.NeedsBytes = nil, size
	if size > f.available {
		return f.c.fetchLarge(part.source, part.next, part.isolation, r)
	}
	return part.source.FetchInto(callerBuffers{}, part.next, size, part.isolation, true)
}
