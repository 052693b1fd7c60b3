package txn

import "context"

// allocator hands out this node's producer IDs. It reserves them in blocks, because each
// reservation costs a quorum round trip. A restart discards the rest of the block.
type allocator struct {
	fetch func(ctx context.Context) (first int64, n int64, err error)
	// lock is a cancellable lock on the fields below.
	lock      chan struct{}
	next, end int64
}

func newAllocator(fetch func(context.Context) (int64, int64, error)) *allocator {
	a := &allocator{fetch: fetch, lock: make(chan struct{}, 1)}
	a.lock <- struct{}{}
	return a
}

// take returns between one and n consecutive IDs.
func (a *allocator) take(ctx context.Context, n int64) (first, got int64, err error) {
	select {
	case <-a.lock:
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
	defer func() { a.lock <- struct{}{} }()
	if a.next == a.end {
		first, n, err := a.fetch(ctx)
		if err != nil {
			return 0, 0, err
		}
		a.next, a.end = first, first+n
	}
	first, got = a.next, min(n, a.end-a.next)
	a.next += got
	return first, got, nil
}
