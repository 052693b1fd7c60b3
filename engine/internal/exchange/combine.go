package exchange

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

const (
	// combinerBytes is the size at which a combiner is flushed and dropped. It holds about 100 000 small groups.
	combinerBytes = 16 << 20
	// bypassFactor is how many rows travel as they are for each row that was combined without halving their
	// number. So trying costs a few percent at most, and a key that turns hot is noticed within some epochs.
	bypassFactor = 16
)

// Combiners reduces the rows that the chains of one shard send over one hop; see operators.Combining.
//
// With a combiner for each chain, the rows of a key would be divided among all splits. So the chains share
// them: each borrows one for a batch, and there are only as many as have been in use at once.
//
//  1. A chain adds rows only after the previous epoch has committed.
//  2. Of the chains that have added rows in an epoch, the last to reach the barrier flushes all combiners.
type Combiners struct {
	guard func(func() error) error
	off   *atomic.Bool

	mu     sync.Mutex
	idle   []*combiner // the last one was used last
	adding int         // chains that have added rows and not reached the barrier
	bypass int         // rows to send as they are before the next try
}

type combiner struct {
	operators.Combiner
	scratch *statestore.View
	// Since the last flush: the rows that it was offered, and the rows and partials that were sent for them.
	offered, sent int
}

// NewCombiners returns combiners that call the operator's code through guard, and rest while off is set.
func NewCombiners(guard func(func() error) error, off *atomic.Bool) *Combiners {
	return &Combiners{guard: guard, off: off}
}

// combining is a sender's part in its hop's Combiners.
type combining struct {
	*Combiners
	admit  func() error
	joined bool // it is counted in adding

	offer       columnar.Batch
	plain, left []int32
}

// CombineWith makes a remote sender combine its rows. admit waits until the previous epoch has committed.
func (s *Sender) CombineWith(all *Combiners, admit func() error) {
	s.combining = &combining{Combiners: all, admit: admit}
}

// combine is like ship, but sends only the rows that no combiner absorbs.
func (in *Input) combine(b *columnar.Batch) error {
	s, with := in.s, in.s.combining
	if err := with.admit(); err != nil {
		return err
	}
	c := with.borrow(b.Len())
	if c == nil {
		return in.ship(b)
	}
	left, err := in.absorb(c, b)
	if err == nil && len(left) > 0 {
		err = in.ship(b.Select(left))
	}
	if err != nil {
		return err
	}
	if c.offered, c.sent = c.offered+b.Len(), c.sent+len(left); c.scratch.MemoryBytes() >= combinerBytes {
		return s.flush(c)
	}
	with.giveBack(c)
	return nil
}

// absorb adds rows of b to c, and returns the others.
func (in *Input) absorb(c *combiner, b *columnar.Batch) ([]int32, error) {
	s, with := in.s, in.s.combining
	with.offer, with.left = *b, with.left[:0]
	offer := &with.offer
	offer.Keys, offer.Before, offer.Traces = &s.keys, nil, nil
	if unchecked := s.Node.Op.Timing != nil && b.EventTime != nil && (b.Before == nil || !s.Node.DecidesLate); unchecked || b.Traces != nil {
		with.plain = resize(with.plain, 0)
		for i := range b.Selected() {
			// The operator may reject a row behind the watermark, and must then be able to name it.
			if b.Traces.At(i) != nil || unchecked && b.EventTime[i] < s.sent {
				with.left = append(with.left, i)
			} else {
				with.plain = append(with.plain, i)
			}
		}
		offer.Sel = with.plain
	}
	s.encode.Encode(offer, in.key, int32(len(s.owner)), &s.keys)
	err := with.guard(func() (err error) {
		if c.Combiner == nil {
			c.scratch = statestore.NewScratch(int32(len(s.owner)))
			if c.Combiner, err = s.Node.Op.Combine.New(c.scratch); err != nil {
				return err
			}
		}
		if offer.Len() == 0 {
			return nil
		}
		left, err := c.Add(offer)
		with.left = append(with.left, left...)
		return err
	})
	slices.Sort(with.left)
	return with.left, err
}

// endCombining is the sender's barrier. Only the combiners that the epoch has used are kept.
func (s *Sender) endCombining() error {
	all := s.combining.leave()
	if err := s.flush(all...); err != nil {
		return err
	}
	s.combining.giveBack(all...)
	return nil
}

// flush ships the partials of some combiners, and decides whether combining pays.
func (s *Sender) flush(all ...*combiner) error {
	partials, offered, sent := &s.inputs[len(s.Node.Inputs)], 0, 0
	for _, c := range all {
		var unsent error // is not the operator's failure
		err := s.combining.guard(func() error {
			return c.Flush(func(b *columnar.Batch) error {
				if c.sent += b.Rows; unsent == nil {
					unsent = partials.ship(&columnar.Batch{Schema: partials.schema, Cols: b.Cols, Rows: b.Rows, EventTime: b.EventTime})
				}
				return unsent
			})
		})
		if unsent != nil {
			return unsent
		} else if err != nil {
			return err
		}
		offered, sent, c.offered, c.sent = offered+c.offered, sent+c.sent, 0, 0
	}
	if 2*sent > offered {
		s.combining.rest(bypassFactor * offered)
	}
	return nil
}

// borrow returns a combiner for that many rows, or nil if they are to travel as they are. A new one is empty.
func (with *combining) borrow(rows int) *combiner {
	with.mu.Lock()
	defer with.mu.Unlock()
	if with.bypass > 0 || with.off.Load() {
		with.bypass = max(with.bypass-rows, 0)
		return nil
	}
	if !with.joined {
		with.joined = true
		with.adding++
	}
	last := len(with.idle) - 1
	if last < 0 {
		return &combiner{}
	}
	c := with.idle[last]
	with.idle = slices.Delete(with.idle, last, last+1)
	return c
}

// leave returns the combiners that have rows, if no other chain is still adding to them.
func (with *combining) leave() (all []*combiner) {
	if !with.joined {
		return nil
	}
	with.mu.Lock()
	defer with.mu.Unlock()
	with.joined = false
	if with.adding--; with.adding == 0 {
		all, with.idle = with.idle, nil
	}
	return slices.DeleteFunc(all, func(c *combiner) bool { return c.offered == 0 })
}

func (all *Combiners) giveBack(some ...*combiner) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.idle = append(all.idle, some...)
}

func (all *Combiners) rest(rows int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.bypass = max(all.bypass, rows)
}
