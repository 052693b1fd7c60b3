package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ErrClosed means that the Handle or its Driver is closed. The outcome of a request in
// flight is unknown.
var ErrClosed = errors.New("core closed")

// ErrBusy means that the core has reached MaxInFlight. The input can be retried.
var ErrBusy = errors.New("core busy")

// Host executes the duties of one core on a Driver. Its methods are called on
// the shard's goroutine, so they must not block: they start the work and return.
// Callbacks may be called at once or later and from any goroutine; after the
// Handle is closed they do nothing.
type Host interface {
	// Append adds a batch to the core's log partition and calls done once, when it
	// is committed or has failed.
	Append(a Append, done func(Done))
	// Propose adds records to the metadata log and calls done once.
	Propose(p Propose, done func(Done))
	// Send delivers a message. If s.Token is not 0 it calls answer at most once,
	// with a Done or with the peer's message.
	Send(s Send, answer func(Input))
	// Do executes Install and duties of the core's own types.
	Do(duty any)
	// Reset is the last call, after an Append failed. The Handle is closed and waiting
	// requests have failed with err. The host rebuilds the core from the committed log, on
	// another goroutine, and adds it to the driver.
	Reset(err error)
}

// DriverOptions configures a Driver. The zero value uses the defaults.
type DriverOptions struct {
	// Shards is the number of goroutines; 0 is 4.
	Shards int
	// Mailbox is how many inputs wait in a shard before Submit blocks; 0 is 256.
	Mailbox int
	// MaxInFlight limits a core's outstanding Appends and Proposes; beyond it, new inputs
	// get ErrBusy. 0 means 1024. It bounds the backlog of a core with a stalled log without
	// blocking the rest of its shard.
	MaxInFlight int
}

// Driver runs cores on a fixed number of goroutines.
//
// A goroutine per core would be simplest, but a node has thousands of mostly idle
// partitions. With a single goroutine, only one core could run at a time. So each core is
// bound to one of a fixed number of shards:
//
//  1. Only its shard's goroutine touches a core.
//  2. A shard never blocks, because hosts only start work. A full mailbox therefore
//     drains, and Submit cannot deadlock with the disk.
//  3. Completions (Done, responses) bypass the mailbox. MaxInFlight bounds them.
//  4. Inputs from one goroutine to one core are stepped in call order.
//  5. Every Call returns: with the core's Reply, its failure, ctx's error or ErrClosed.
//
// A core's now is the time since the Driver was created.
type Driver struct {
	opts   DriverOptions
	start  time.Time
	shards []*shard
	nextID atomic.Uint64
	stop   chan struct{}
	once   sync.Once
	wg     sync.WaitGroup
}

// NewDriver starts a Driver. Close ends it.
func NewDriver(o DriverOptions) *Driver {
	o.Shards = cmp.Or(o.Shards, 4)
	o.Mailbox = cmp.Or(o.Mailbox, 256)
	o.MaxInFlight = cmp.Or(o.MaxInFlight, 1024)
	d := &Driver{opts: o, start: time.Now(), stop: make(chan struct{})}
	for range o.Shards {
		s := newShard(d)
		d.shards = append(d.shards, s)
		d.wg.Go(s.run)
	}
	return d
}

// Now returns the current time on the cores' clock.
func (d *Driver) Now() time.Duration { return time.Since(d.start) }

// Add binds a core to the shard that key maps to; from then on only the driver steps it.
// The first input is a Tick, so that the core can set WakeAt.
func (d *Driver) Add(key uint64, c Core, h Host) *Handle {
	hd := &Handle{driver: d, shard: d.shards[key%uint64(len(d.shards))], host: h,
		calls: map[uint64]chan<- answer{}, gone: make(chan struct{})}
	hd.runner = NewRunner(c, (*handleExecutor)(hd))
	hd.shard.complete(envelope{hd, Tick{}})
	return hd
}

// Close stops the shards and fails waiting Calls with ErrClosed. Cores are not notified,
// since their uncommitted state was never acknowledged. Close is idempotent and must not
// be called from a Host.
func (d *Driver) Close() {
	d.once.Do(func() { close(d.stop) })
	d.wg.Wait()
}

// Handle is one core on a Driver. It is safe for concurrent use.
type Handle struct {
	driver *Driver
	shard  *shard
	host   Host

	// Owned by the shard's goroutine.
	runner *Runner

	inFlight atomic.Int64

	mu     sync.Mutex
	calls  map[uint64]chan<- answer // requests that wait for a Reply
	closed error                    // once set, Calls fail with it

	gone chan struct{} // closed when the shard has removed the core
}

type answer struct {
	response any
	err      error
}

// Submit queues an input that needs no reply. It blocks while the mailbox is full.
func (h *Handle) Submit(ctx context.Context, in Input) error {
	if err := h.admit(); err != nil {
		return err
	}
	select {
	case h.shard.inbox <- envelope{h, in}:
		return nil
	case <-h.gone:
		return h.closedError()
	case <-h.driver.stop:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Deliver queues an input in order with completions and never blocks or fails. It is for
// rare events that a Host cannot delay, like losing leadership; nothing bounds them.
func (h *Handle) Deliver(in Input) { h.shard.complete(envelope{h, in}) }

// Call submits a request and waits for its Reply. request builds the input from the ID
// that the Reply must carry. If ctx ends first, the request may still take effect.
func (h *Handle) Call(ctx context.Context, request func(id uint64) Input) (any, error) {
	id := h.driver.nextID.Add(1)
	ch := make(chan answer, 1)
	h.mu.Lock()
	if h.closed != nil {
		h.mu.Unlock()
		return nil, h.closed
	}
	h.calls[id] = ch
	h.mu.Unlock()
	if err := h.Submit(ctx, request(id)); err != nil {
		h.take(id)
		return nil, err
	}
	select {
	case a := <-ch:
		return a.response, a.err
	case <-h.driver.stop:
		return nil, ErrClosed
	case <-ctx.Done():
		h.take(id)
		return nil, ctx.Err()
	}
}

// Close removes the core from the driver and fails waiting Calls with ErrClosed. No Host
// method runs after it returns. It is idempotent and must not be called from the Host.
func (h *Handle) Close() {
	h.shard.complete(envelope{h, closeInput{}})
	select {
	case <-h.gone:
	case <-h.driver.stop:
		h.driver.wg.Wait()
	}
}

// closeInput asks the shard to remove a core.
type closeInput struct{}

func (h *Handle) admit() error {
	if h.inFlight.Load() >= int64(h.driver.opts.MaxInFlight) {
		return fmt.Errorf("%w: %d appends and proposals in flight", ErrBusy, h.inFlight.Load())
	}
	if h.isGone() {
		return h.closedError()
	}
	return nil
}

func (h *Handle) closedError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed == nil {
		return ErrClosed
	}
	return h.closed
}

// take removes and returns a request's waiter, or nil.
func (h *Handle) take(id uint64) chan<- answer {
	h.mu.Lock()
	defer h.mu.Unlock()
	ch := h.calls[id]
	delete(h.calls, id)
	return ch
}

// detach closes the handle and fails its waiters. It runs on the shard's goroutine.
func (h *Handle) detach(cause error) {
	h.mu.Lock()
	if h.closed != nil {
		h.mu.Unlock()
		return
	}
	h.closed = cause
	waiting := h.calls
	h.calls = nil
	h.mu.Unlock()
	for _, ch := range waiting {
		ch <- answer{err: cause}
	}
	close(h.gone)
}
