package txn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// WantProducerIDs is a core.Send message: the host allocates IDs and returns ProducerIDs.
// A core has at most one in flight.
type WantProducerIDs struct{}

// ProducerIDs is the input that delivers N unused IDs starting at First, or an error.
type ProducerIDs struct {
	First, N int64
	Err      error
}

// idPool holds a core's unused producer IDs and the requests waiting for one.
type idPool struct {
	next, end int64
	requested bool
	waiting   []coord.Request
}

// takeID returns an unused producer ID. If none is left, it requests more and returns
// false; the caller retries later.
func (c *Core) takeID() (int64, bool) {
	if c.ids.next < c.ids.end {
		c.ids.next++
		return c.ids.next - 1, true
	}
	if !c.ids.requested {
		c.ids.requested = true
		c.token++
		c.out.Add(core.Send{Token: c.token, Message: WantProducerIDs{}})
	}
	return none, false
}

// awaitID queues a request until producer IDs arrive.
func (c *Core) awaitID(r coord.Request) { c.ids.waiting = append(c.ids.waiting, r) }

func (c *Core) producerIDs(in ProducerIDs) {
	c.ids.requested = false
	if in.Err == nil {
		c.ids.next, c.ids.end = in.First, in.First+in.N
	}
	waiting := c.ids.waiting
	c.ids.waiting = nil
	for _, r := range waiting {
		if in.Err == nil {
			c.request(r)
		} else {
			c.replyError(nil, r, kerr.CoordinatorLoadInProgress)
		}
	}
}

// allocator hands out this node's producer IDs. It reserves them in blocks, because each
// reservation costs a quorum round trip. A restart discards the rest of the block.
type allocator struct {
	fetch   func(ctx context.Context) (first int64, n int64, err error)
	claimed func() int64 // may be nil
	// lock is a cancellable lock on the fields below.
	lock      chan struct{}
	next, end int64
	claim     int64 // under which the block was reserved
}

func newAllocator(fetch func(context.Context) (int64, int64, error), claimed func() int64) *allocator {
	a := &allocator{fetch: fetch, claimed: claimed, lock: make(chan struct{}, 1)}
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
	if a.claimed != nil && a.claimed() != a.claim {
		a.claim, a.next = a.claimed(), a.end
	}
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
