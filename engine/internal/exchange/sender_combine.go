package exchange

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file pre-aggregates rows in the sender, like Flink's local aggregation. A partial is a row that holds a
// combiner's partial aggregate for one key. It is sent in place of the rows that it sums up.

const (
	// combinerBytes is the size at which a combiner is flushed and dropped. It holds about 100 000 small groups.
	combinerBytes = 16 << 20
	// partialBytes is the size that counts as one sent row when the gain of combining is measured. A large partial, such
	// as a sketch or a set, counts as many rows.
	partialBytes = 64
	// combinedBatchRows is the smallest batch that is worth a flush of its own.
	combinedBatchRows = 64
)

// payoff sets when combining is worth its cost.
type payoff struct {
	// reduction is the least factor by which combining must reduce the number of rows.
	reduction int
	// bypass is how many rows are sent uncombined for each row that was combined with too little reduction. So the
	// attempts cost a few percent at most, and a key that turns hot is still noticed.
	bypass int
}

var (
	betweenShards = payoff{reduction: 2, bypass: 16}
	withinShard   = payoff{reduction: 8, bypass: 64} // within a shard, sending a row costs only a copy
)

// Combiners reduces the rows that the chains of one shard send over one hop; see operators.Combining. The chains share
// the combiners: a chain borrows one for a batch, and there are only as many combiners as have been in use at once.
//
// If the tasks are all in this shard, the aim is to take work off a task that falls behind. A chain flushes its combiner
// after each batch, so no watermark waits for the combiner.
//
// Between shards the aim is to send less. Watermarks travel only with the barrier, so combiners keep the rows
// of a whole epoch:
//
//  1. A chain adds rows only after the previous epoch has committed.
//  2. Among the chains that have added rows in an epoch, the last to reach the barrier flushes all combiners.
type Combiners struct {
	guard func(func() error) error
	off   *atomic.Bool
	// slots is a semaphore that bounds the combiners in use within a shard, where a chain holds its combiner while it
	// waits for a full inbox.
	slots chan struct{}

	mu     sync.Mutex
	idle   []*combiner // combiners that no chain has borrowed; the most recently used is last
	adding int         // chains that have added rows and not reached the barrier
	bypass int         // rows to send uncombined before the next attempt
}

type combiner struct {
	operators.Combiner
	scratch *statestore.View
	// Since the last flush: the rows that the combiner was offered, and the rows and partials that were sent for them.
	offered, sent int
}

func (c *combiner) full() bool { return c.scratch.MemoryBytes() >= combinerBytes }

// NewCombiners returns combiners that call the operator's code through guard. They combine nothing while off is set.
func NewCombiners(guard func(func() error) error, off *atomic.Bool) *Combiners {
	return &Combiners{guard: guard, off: off, slots: make(chan struct{}, 4*runtime.GOMAXPROCS(0))}
}

// combining is the state that one sender needs to use its hop's Combiners.
type combining struct {
	*Combiners
	admit  func() error
	joined bool // the sender is counted in Combiners.adding

	offer       columnar.Batch
	plain, left []int32
}

// CombineWith makes a sender combine its rows. admit waits until the previous epoch has committed.
func (s *Sender) CombineWith(all *Combiners, admit func() error) {
	s.combining = &combining{Combiners: all, admit: admit}
}

// combineBatch is like send, but sends partials in place of rows while a task has rows queued. As long as all tasks keep
// up they get the rows, so that a few chains do not take on the work of many tasks.
func (in *Input) combineBatch(b *columnar.Batch) error {
	s, with := in.s, in.s.combining
	if !hasFewKeys(b, &s.keys) || !slices.ContainsFunc(s.to.Inboxes, (*Inbox).hasQueuedRows) || with.bypasses(b.Len()) {
		return in.send(b)
	}
	select {
	case with.slots <- struct{}{}:
		defer func() { <-with.slots }()
	default:
		return in.send(b)
	}
	c := with.borrow()
	if err := in.absorb(c, b); err != nil {
		return err
	}
	err := s.flush(withinShard, c)
	if err == nil && !c.full() {
		with.giveBack(c)
	}
	return err
}

// hasFewKeys estimates from the hashes of its keys whether a single batch is worth combining. The estimate costs far
// less than an attempt.
func hasFewKeys(b *columnar.Batch, keys *columnar.Keys) bool {
	if b.Len() < combinedBatchRows {
		return false
	}
	var seen [4096]uint8 // by hash; 0 or 1
	room := min(b.Len()/withinShard.reduction, len(seen)/2)
	for i := range b.Selected() {
		at := &seen[keys.Hash[i]%uint64(len(seen))]
		room, *at = room-1+int(*at), 1
		if room < 0 {
			return false
		}
	}
	return true
}

// combineInEpoch is like send, but keeps the rows that a combiner absorbs until the barrier.
func (in *Input) combineInEpoch(b *columnar.Batch) error {
	s, with := in.s, in.s.combining
	if err := with.admit(); err != nil {
		return err
	}
	if with.bypasses(b.Len()) {
		return in.send(b)
	}
	with.join()
	c := with.borrow()
	if err := in.absorb(c, b); err != nil {
		return err
	}
	if c.full() {
		return s.flush(betweenShards, c)
	}
	with.giveBack(c)
	return nil
}

// absorb adds the rows of b to the combiner c, and sends the rows that c cannot take.
func (in *Input) absorb(c *combiner, b *columnar.Batch) error {
	s, with := in.s, in.s.combining
	with.offer = *b
	offer := &with.offer
	offer.Sel = s.combinable(b)
	offer.Keys = &s.keys
	offer.Before = nil
	offer.Traces = nil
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
	c.offered, c.sent = c.offered+b.Len(), c.sent+len(with.left)
	if err != nil || len(with.left) == 0 {
		return err
	}
	slices.Sort(with.left)
	return in.send(b.Select(with.left))
}

// combinable returns the selection of b that a combiner may absorb, and puts the other rows into s.combining.left.
func (s *Sender) combinable(b *columnar.Batch) []int32 {
	with, timed := s.combining, s.Node.Op.Timing != nil && b.EventTime != nil
	// The operator may reject a row behind the watermark, and must then be able to report that row, so it is not
	// combined.
	unchecked := timed && (b.Before == nil || !s.Node.DecidesLate)
	newest := int32(-1)
	if timed && s.Node.Table != nil { // a table's partials have no event time, so the task needs the newest row to know the last window
		newest = newestRow(b)
	}
	with.left = with.left[:0]
	if !unchecked && newest < 0 && b.Traces == nil {
		return b.Sel
	}
	with.plain = resize(with.plain, 0)
	for i := range b.Selected() {
		if i == newest || b.Traces.At(i) != nil || unchecked && b.EventTime[i] < s.sent {
			with.left = append(with.left, i)
		} else {
			with.plain = append(with.plain, i)
		}
	}
	return with.plain
}

// newestRow returns the selected row with the highest event time.
func newestRow(b *columnar.Batch) int32 {
	newest := int32(-1)
	for i := range b.Selected() {
		if newest < 0 || b.EventTime[i] > b.EventTime[newest] {
			newest = i
		}
	}
	return newest
}

// endCombining runs at the sender's barrier. If this is the last sender that has added rows, it flushes all combiners,
// and keeps only the combiners that the epoch has used.
func (s *Sender) endCombining() error {
	all := s.combining.leave()
	if err := s.flush(betweenShards, all...); err != nil {
		return err
	}
	s.combining.giveBack(all...)
	return nil
}

// flush sends the partials of the given combiners. If they have reduced the rows too little, it suspends combining for a
// while.
func (s *Sender) flush(pays payoff, all ...*combiner) error {
	partials := &s.inputs[len(s.Node.Inputs)]
	offered := 0
	sent := 0
	for _, c := range all {
		var unsent error // an error of sending, which must not count as the operator's failure
		err := s.combining.guard(func() error {
			return c.Flush(func(b *columnar.Batch) error {
				c.sent += max(b.Rows, preview.Size(b)/partialBytes)
				if unsent == nil {
					b = &columnar.Batch{Schema: partials.schema, Cols: b.Cols, Rows: b.Rows, EventTime: b.EventTime}
					partials.encodeKeys(b)
					unsent = partials.send(b)
				}
				return unsent
			})
		})
		if unsent != nil {
			return unsent
		} else if err != nil {
			return err
		}
		offered += c.offered
		sent += c.sent
		c.offered = 0
		c.sent = 0
	}
	if pays.reduction*sent > offered {
		s.combining.bypassNext(pays.bypass * offered)
	}
	return nil
}

// join counts the chain in Combiners.adding, once in each epoch.
func (with *combining) join() {
	if with.joined {
		return
	}
	with.mu.Lock()
	defer with.mu.Unlock()
	with.joined = true
	with.adding++
}

// leave undoes join. If no other chain is still adding rows, it removes all idle combiners and returns the combiners
// that have rows.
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

// bypasses reports whether the next rows are to be sent uncombined, and counts them against the current bypass.
func (all *Combiners) bypasses(rows int) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	resting := all.bypass > 0
	all.bypass = max(all.bypass-rows, 0)
	return resting || all.off.Load()
}

// borrow returns the most recently used idle combiner, or a new empty combiner.
func (all *Combiners) borrow() *combiner {
	all.mu.Lock()
	defer all.mu.Unlock()
	last := len(all.idle) - 1
	if last < 0 {
		return &combiner{}
	}
	c := all.idle[last]
	all.idle = slices.Delete(all.idle, last, last+1)
	return c
}

func (all *Combiners) giveBack(some ...*combiner) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.idle = append(all.idle, some...)
}

func (all *Combiners) bypassNext(rows int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.bypass = max(all.bypass, rows)
}
