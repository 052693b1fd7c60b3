package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/coord"
)

// parkedRequest waits for a prepared transaction to complete. Either init or add is set.
type parkedRequest struct {
	init  *coord.Request
	add   *Add
	until time.Duration
}

// park holds a request until the transaction completes, for at most Config.Park.
func (c *Core) park(t *transaction, p parkedRequest) {
	if c.cfg.Park < 0 || len(t.parked) >= maxParked {
		c.rejectParked(t, p)
		return
	}
	p.until = c.now + c.cfg.Park
	t.parked = append(t.parked, p)
	if len(t.parked) == 1 {
		c.timers.Set(timerKey{parkTimer, t.id}, p.until)
	}
}

// unpark retries the parked requests in arrival order.
func (c *Core) unpark(t *transaction) {
	parked := t.parked
	t.parked = nil
	c.timers.Clear(timerKey{parkTimer, t.id})
	for _, p := range parked {
		if p.init != nil {
			c.request(*p.init)
		} else {
			c.add(*p.add)
		}
	}
}

// expireParked rejects the parked requests that have timed out.
func (c *Core) expireParked(t *transaction) {
	for len(t.parked) > 0 && t.parked[0].until <= c.now {
		p := t.parked[0]
		t.parked = t.parked[1:]
		c.rejectParked(t, p)
	}
	if len(t.parked) > 0 {
		c.timers.Set(timerKey{parkTimer, t.id}, t.parked[0].until)
	}
}

func (c *Core) rejectParked(t *transaction, p parkedRequest) {
	if p.init != nil {
		c.replyError(t, *p.init, kerr.ConcurrentTransactions)
		return
	}
	c.replyAdd(t, *p.add, kerr.ConcurrentTransactions)
}
