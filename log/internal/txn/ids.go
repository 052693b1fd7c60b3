package txn

import (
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
