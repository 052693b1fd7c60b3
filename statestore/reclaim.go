package statestore

import (
	"context"
	"sync"
)

// maxReclaims bounds the queue of a reclaimer. Further ranges are left to ordinary compactions.
const maxReclaims = 1 << 16

// reclaimer frees the disk space of deleted ranges in the background. Pebble compacts where writes pile up, and
// none follow in an expired namespace. So its files in level 0, and the files that it shares with a neighbor, would stay.
type reclaimer struct {
	running sync.WaitGroup

	mu sync.Mutex
	// The rest is guarded by mu.
	queue  []Span
	cancel context.CancelFunc // nil unless the goroutine runs
}

// reclaim compacts the ranges that are worth a file, after a batch has deleted them.
func (s *Store) reclaim(deleted []Span) {
	r := &s.reclaimer
	for _, span := range deleted {
		if bytes, err := database(s).EstimateDiskUsage(span.From, span.To); err != nil || bytes < 4*uint64(s.minFile) {
			continue
		}
		r.mu.Lock()
		if len(r.queue) < maxReclaims {
			r.queue = append(r.queue, span)
		}
		if r.cancel == nil {
			var ctx context.Context
			ctx, r.cancel = context.WithCancel(context.Background())
			r.running.Go(func() { r.run(ctx, s) })
		}
		r.mu.Unlock()
	}
}

func (r *reclaimer) run(ctx context.Context, s *Store) {
	for span, ok := r.next(); ok; span, ok = r.next() {
		_ = database(s).Compact(ctx, span.From, span.To, false) // Pebble reports a failure to the store's health
	}
}

// next takes a range from the queue. If there is none, the goroutine must end.
func (r *reclaimer) next() (span Span, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		r.cancel()
		r.cancel = nil
		return Span{}, false
	}
	span, r.queue = r.queue[0], r.queue[1:]
	return span, true
}

// stop forgets the queue, and waits for a compaction that has begun.
func (r *reclaimer) stop() {
	r.mu.Lock()
	r.queue = nil
	if r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	r.running.Wait()
}
