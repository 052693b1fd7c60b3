package exchange

import (
	"context"
	"math"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/operators/columnar"
)

// Message is what one sender hands to one task, in order: rows, then the
// watermark over them, and at the end of every epoch a barrier.
type Message struct {
	Kind         Kind
	Loaded       bool  // for BarrierKind; see Sender.Barrier
	Input        int   // the operator's input that the rows are for; the index after the last input marks partials
	Rows         *Rows // for RowsKind
	ID           int64 // for rows from another shard: the same in every attempt at the epoch, and not 0
	Watermark    int64 // for WatermarkKind
	Reading      int64 // for CompleteKind; see columnar.Positions.Reading
	KeepsMissing bool  // for CompleteKind; see connectors.Read.KeepsMissing

	Truncation *Truncation // for TruncateKind
}

// Kind says which fields of a message are set.
type Kind uint8

// The kinds of messages.
const (
	RowsKind Kind = iota
	WatermarkKind
	BarrierKind
	CompleteKind  // all rows of a reading, a full snapshot of a table source, have been sent
	EndedKind     // the sender, a table split, has ended but keeps its watermark
	TruncateKind  // the sender's table is emptied
	InterruptKind // from no sender; see Inbox.Interrupt
)

// Rows carries rows that the exchange copied out of a batch. The receiver owns it until it calls Release.
type Rows struct {
	Batch *columnar.Batch
	bytes int
	free  func()
}

// Release returns the rows to their pool.
func (m *Rows) Release() {
	if m.free != nil {
		m.free()
	}
}

// Inbox is a task's queue of messages from all its senders.
//
// Barriers are aligned, so that state at a barrier reflects whole epochs: after a sender's barrier, the task reads only
// the other senders until theirs arrive. A single channel cannot do that, so each sender has its own queue, and Take
// skips the queues of blocked senders.
//
// A source of 400 partitions gives every task 400 queues, so all inboxes also share a memory
// budget. A strict budget could deadlock, with blocked queues holding all of it. Therefore an
// idle task always admits a message.
//
//  1. A sender's messages are taken in the order in which they were put.
//  2. After Take returns a sender's barrier, that sender is blocked until Release.
//  3. One sender's queued bytes exceed inboxBytes by less than a message.
//  4. The queued bytes of all inboxes exceed the budget by at most two messages per task.
//  5. While a task has nothing to take, no unblocked sender waits for space.
type Inbox struct {
	shared *Budget

	mu        sync.Mutex
	ready     sync.Cond // a message arrived, or the inbox closed
	senders   []senderQueue
	takable   []uint64 // a bit for each unblocked sender that has a message
	next      int      // the sender after the last sender that was served
	blocked   int      // senders whose barrier was taken
	available int      // queued messages of unblocked senders
	batches   int      // queued messages with rows, of all senders
	waiting   int      // senders that wait for space
	woken     int      // the sender after the last sender that was woken
	err       error

	interrupted bool
}

type senderQueue struct {
	queue   []Message
	head    int
	bytes   int
	blocked bool
	waiting bool
	space   sync.Cond // the sender may have space, or the inbox closed
}

// inboxBytes bounds one sender's queue, so that a fast sender cannot starve the others.
const inboxBytes = 4 << 20

// Unbounded is the Budget limit that disables backpressure.
const Unbounded = math.MaxInt64

// Budget bounds the rows queued in all inboxes of a pipeline.
type Budget struct {
	Limit int64
	Used  atomic.Int64
	Idle  int64 // if not 0, bounds the bytes of batches that each input of an operator keeps for reuse
}

func (a *Budget) exhausted() bool { return a.Used.Load() >= a.Limit }

func newInbox(senders int, shared *Budget) *Inbox {
	in := &Inbox{shared: shared, senders: make([]senderQueue, senders), takable: make([]uint64, senders/64+1)}
	in.ready.L = &in.mu
	for i := range in.senders {
		in.senders[i].space.L = &in.mu
	}
	return in
}

// put queues a message, waiting for space if it carries rows. It fails only after Close.
func (in *Inbox) put(sender int, m Message) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	q := &in.senders[sender]
	for m.Rows != nil && in.err == nil && !in.admits(q) {
		in.wake() // this sender may have been woken instead of a sender that has space
		q.waiting = true
		in.waiting++
		q.space.Wait()
	}
	if in.err != nil {
		return in.err
	}
	if q.head == len(q.queue) {
		q.queue, q.head = q.queue[:0], 0
	}
	q.queue = append(q.queue, m)
	if !q.blocked {
		in.available++
	}
	in.mark(sender)
	if m.Rows != nil {
		in.batches++
		q.bytes += m.Rows.bytes
		in.shared.Used.Add(int64(m.Rows.bytes))
	}
	in.ready.Signal()
	in.wake()
	return nil
}

// hasQueuedRows reports whether rows wait for the task, which means that the task is falling behind.
func (in *Inbox) hasQueuedRows() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.batches > 0
}

// admits reports whether a sender may queue rows.
func (in *Inbox) admits(q *senderQueue) bool {
	if in.shared.Limit == Unbounded {
		return true
	}
	if in.shared.exhausted() {
		return in.available == 0 && !q.blocked
	}
	return q.bytes < inboxBytes
}

// wake wakes one waiting sender that has space, which wakes the next after its put. Space that other inboxes free is
// noticed at the next Take from this inbox.
func (in *Inbox) wake() {
	if in.waiting == 0 || in.available > 0 && in.shared.exhausted() {
		return
	}
	n := len(in.senders)
	for k := range n {
		i := (in.woken + k) % n
		if q := &in.senders[i]; q.waiting && in.admits(q) {
			in.woken = (i + 1) % n
			in.wakeSender(q)
			return
		}
	}
}

// wakeSender ends a sender's wait; put then checks for space again.
func (in *Inbox) wakeSender(q *senderQueue) {
	if q.waiting {
		q.waiting = false
		in.waiting--
		q.space.Signal()
	}
}

// Take waits for the next message of an unblocked sender. A barrier blocks its sender; aligned reports whether it was
// the last barrier missing in this epoch.
func (in *Inbox) Take() (sender int, m Message, aligned bool, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for {
		if in.err != nil {
			return 0, Message{}, false, in.err
		}
		if sender, ok := in.pick(); ok {
			m := in.pop(sender)
			return sender, m, in.blocked == len(in.senders), nil
		}
		if in.interrupted {
			in.interrupted = false
			return 0, Message{Kind: InterruptKind}, false, nil
		}
		in.ready.Wait()
	}
}

// Interrupt makes Take return a message of InterruptKind the next time that it would wait.
func (in *Inbox) Interrupt() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.interrupted = true
	in.ready.Signal()
}

// Poll is a non-blocking Take that starts its round-robin at sender first.
func (in *Inbox) Poll(first int) (sender int, m Message, aligned, ok bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next = first
	if sender, ok = in.pick(); !ok {
		return 0, Message{}, false, false
	}
	m = in.pop(sender)
	return sender, m, in.blocked == len(in.senders), true
}

// pick returns the next sender in turn that has a message to take. A barrier brings a message from each of maybe
// thousands of senders, so it must not visit them all.
func (in *Inbox) pick() (int, bool) {
	for _, from := range [...]int{in.next, 0} {
		for i := from; i < len(in.senders); i += 64 - i%64 {
			if rest := in.takable[i/64] >> (i % 64); rest != 0 {
				i += bits.TrailingZeros64(rest)
				in.next = (i + 1) % len(in.senders)
				return i, true
			}
		}
	}
	return 0, false
}

// mark updates a sender's bit in takable.
func (in *Inbox) mark(sender int) {
	word, bit := &in.takable[sender/64], uint64(1)<<(sender%64)
	*word &^= bit
	if q := &in.senders[sender]; !q.blocked && q.head < len(q.queue) {
		*word |= bit
	}
}

func (in *Inbox) pop(sender int) Message {
	q := &in.senders[sender]
	m := q.queue[q.head]
	q.queue[q.head] = Message{}
	q.head++
	in.available--
	switch m.Kind {
	case RowsKind:
		in.batches--
		q.bytes -= m.Rows.bytes
		in.shared.Used.Add(-int64(m.Rows.bytes))
	case BarrierKind:
		q.blocked = true
		in.blocked++
		in.available -= len(q.queue) - q.head
	}
	in.mark(sender)
	in.wake()
	return m
}

// Release unblocks all senders once the epoch has committed.
func (in *Inbox) Release() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for i := range in.senders {
		if q := &in.senders[i]; q.blocked {
			q.blocked = false
			in.available += len(q.queue) - q.head
			in.mark(i)
		}
	}
	in.blocked = 0
	in.wake()
}

// Close makes every put and Take fail with err, now and later.
func (in *Inbox) Close(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err == nil {
		in.err = err
	}
	in.ready.Broadcast()
	for i := range in.senders {
		in.wakeSender(&in.senders[i])
	}
}

// CloseOn closes the inbox when ctx is done.
func (in *Inbox) CloseOn(ctx context.Context) {
	context.AfterFunc(ctx, func() { in.Close(context.Cause(ctx)) })
}
