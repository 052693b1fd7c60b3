package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/core"
)

// Core is a partition leader's state machine: it computes the high watermark and decides
// which appends to acknowledge. It is pure; see package core.
//
// Kafka's high watermark is the smallest log end offset in the ISR, which includes
// unsynced data. If all replicas lose power, committed records that consumers have seen
// are lost. Here each replica counts only what it has synced:
//
//  1. log end >= durable end >= high watermark.
//  2. The high watermark is the smallest durable end in the maximal ISR. It does not
//     advance below min.insync.replicas members (KIP-966), and never decreases.
//  3. Appends are acknowledged in offset order, regardless of their acks setting.
//  4. When a leader epoch ends, its pending appends fail with an unknown outcome.
//
// The log derives the last stable offset from the high watermark.
type Core struct {
	self      int32
	leading   bool
	epoch     int32
	isr       []int32
	minInSync int

	end       int64
	durable   map[int32]int64 // by ISR member, including self
	high      int64
	installed int64 // the high watermark that was installed last
	waiting   []waiter
}

// waiter is an append that is not acknowledged yet.
type waiter struct {
	id   uint64
	end  int64
	acks Acks
}

// HighWatermark is the state that the core installs when the high watermark advances.
type HighWatermark int64

// Lead starts a leader epoch, or updates the current one's ISR or min.insync.replicas.
type Lead struct {
	LeaderEpoch int32
	ISR         []int32
	MinInSync   int
	// Start, End and Durable are the local log's offsets. Everything below Start was committed.
	Start, End, Durable int64
}

// Resign ends the leader epoch.
type Resign struct{ Err error }

// Appended reports a batch written to the log. These inputs arrive in offset order.
type Appended struct {
	// ID identifies the Reply, whose response is an error or nil. 0 requests no reply.
	ID   uint64
	Acks Acks
	// End is the offset after its last record.
	End int64
}

// Durable reports that an ISR member has synced everything below End.
type Durable struct {
	Node int32
	End  int64
}

// Cancel withdraws the request for an acknowledgement.
type Cancel struct{ ID uint64 }

// NewCore returns the core of a partition on node self, which waits for a Lead.
func NewCore(self int32) *Core {
	return &Core{self: self, durable: map[int32]int64{}}
}

// Step takes Lead, Resign, Appended, Durable, Cancel and core.Tick. Its duties are
// core.Reply, in offset order, and core.Install of a HighWatermark. None has an After.
func (c *Core) Step(now time.Duration, in core.Input, out *core.Duties) {
	switch in := in.(type) {
	case Lead:
		c.lead(in, out)
	case Resign:
		c.resign(in.Err, out)
	case Appended:
		c.appended(in, out)
	case Durable:
		c.durable[in.Node] = max(in.End, c.durable[in.Node])
	case Cancel:
		c.waiting = slices.DeleteFunc(c.waiting, func(w waiter) bool { return w.id == in.ID })
	case core.Tick:
	default:
		panic(fmt.Sprintf("replica: the core has no input %T", in))
	}
	c.advance(out)
}

// Leading reports whether the node leads the partition, and in which epoch.
func (c *Core) Leading() (epoch int32, ok bool) { return c.epoch, c.leading }

// TooFewInSync reports whether appends with acks=all must be rejected.
func (c *Core) TooFewInSync() bool { return len(c.isr) < c.minInSync }

func (c *Core) lead(in Lead, out *core.Duties) {
	if c.leading && in.LeaderEpoch == c.epoch {
		c.isr, c.minInSync = in.ISR, in.MinInSync
		return
	}
	c.resign(errNewEpoch, out)
	c.leading, c.epoch, c.isr, c.minInSync = true, in.LeaderEpoch, in.ISR, in.MinInSync
	c.end, c.high = in.End, max(c.high, in.Start)
	clear(c.durable)
	c.durable[c.self] = in.Durable
}

func (c *Core) resign(err error, out *core.Duties) {
	c.leading = false
	for _, w := range c.waiting {
		out.Add(core.Reply{ID: w.id, Response: err})
	}
	c.waiting = nil
}

func (c *Core) appended(in Appended, out *core.Duties) {
	c.end = max(c.end, in.End) // a duplicate ends below the log end
	if in.ID == 0 {
		return
	}
	if !c.leading {
		out.Add(core.Reply{ID: in.ID, Response: errNewEpoch})
		return
	}
	c.waiting = append(c.waiting, waiter{in.ID, in.End, in.Acks})
}

// advance raises the high watermark and acknowledges the appends that are ready.
func (c *Core) advance(out *core.Duties) {
	if !c.leading {
		return
	}
	c.high = max(c.high, c.committed())
	if c.high > c.installed {
		c.installed = c.high
		out.Add(core.Install{State: HighWatermark(c.high)})
	}
	n := 0
	for n < len(c.waiting) && c.acknowledged(c.waiting[n]) {
		out.Add(core.Reply{ID: c.waiting[n].id})
		n++
	}
	if n > 0 {
		c.waiting = append(c.waiting[:0], c.waiting[n:]...)
	}
}

// committed returns the smallest durable end in the ISR, or 0 if the ISR is too small.
func (c *Core) committed() int64 {
	if c.TooFewInSync() || len(c.isr) == 0 {
		return 0
	}
	least := c.end
	for _, node := range c.isr {
		least = min(least, c.durable[node])
	}
	return least
}

func (c *Core) acknowledged(w waiter) bool {
	if w.acks == AcksAll {
		return c.high >= w.end
	}
	return c.durable[c.self] >= w.end
}
