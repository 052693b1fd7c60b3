package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

// Isolation is the isolation level of a fetch.
type Isolation int8

// The isolation levels.
const (
	ReadUncommitted Isolation = 0
	ReadCommitted   Isolation = 1
)

// maxPartitionBytes caps a partition's fetch size when one batch exceeds PartitionMaxBytes.
// Kafka always sends the first batch whole; the cap is for brokers that do not.
const maxPartitionBytes = 256 << 20

const defaultMaxWait = 100 * time.Millisecond

// Apply sets the level of a Fetch or ListOffsets. The level then holds for every topic of the built-in log too, which
// leaves out no batch, so only compaction makes holes. The request must go to a Broker: franz-go drops the tags of a
// request that it routes.
func (i Isolation) Apply(level *int8, tags *kmsg.Tags) {
	*level = int8(i)
	clusterapi.Put(tags, clusterapi.ExactIsolation{})
}

// FetcherOptions configures a Fetcher; the zero value reads uncommitted.
type FetcherOptions struct {
	Isolation Isolation
	// MaxWait is how long a broker waits for data before it sends an empty response;
	// default 100 ms, and a second once nothing has arrived for a while. It also bounds the delay before a new cursor's first fetch.
	MaxWait time.Duration
	// PartitionMaxBytes limits one partition's data in a response; default 1 MiB. Fetches grow
	// beyond 1 MiB only while a reader has to wait for a backlog.
	PartitionMaxBytes int32
	// MaxBytes limits one response; default nearly 16 MiB.
	MaxBytes int32
	// BufferBytes limits prefetched data over all cursors; default 64 MiB. Beyond it,
	// only cursors blocked in Next are fetched. With many cursors, each gets less than
	// PartitionMaxBytes.
	BufferBytes int64
	// DecompressBytes limits a batch's decompressed size; default record.MaxBytes.
	DecompressBytes int64
	// Pacer holds fetches under steady input. Only a pipeline's sources have one.
	Pacer *fetchpace.Pacer
}

func (o *FetcherOptions) defaults() {
	o.MaxWait = cmp.Or(o.MaxWait, defaultMaxWait)
	o.PartitionMaxBytes = cmp.Or(o.PartitionMaxBytes, usualShare)
	o.MaxBytes = cmp.Or(o.MaxBytes, buffers.MaxPooled-256<<10) // with room for what a response has besides records
	o.BufferBytes = cmp.Or(o.BufferBytes, 64<<20)
	o.DecompressBytes = cmp.Or(o.DecompressBytes, record.MaxBytes)
}

// Fetcher reads many partitions, each through a Cursor.
//
// One goroutine and fetch per partition would mean a hundred long polls per broker for
// a hundred partitions. Instead, one loop per broker prefetches all partitions that it
// leads in a single Fetch and distributes the response to the cursors' queues.
//
//  1. A cursor has at most one fetch in flight; its queue is in offset order and
//     without gaps: the From of each element is the Next of the one before.
//  2. The result of a fetch sent before SeekTo is dropped.
//  3. A cursor is fetched only while it has buffer space (see BufferBytes), is not
//     paused and has a known leader.
//  4. While a cursor waits for buffer space, its broker is polled only briefly: space may free
//     up at any moment, and the loop sends no second Fetch before the first has returned.
//
// A Fetcher may be used concurrently; a Cursor by one goroutine at a time.
type Fetcher struct {
	c      *Client
	o      FetcherOptions
	ctx    context.Context // ends at Close; the loops' lifetime, not a call's
	cancel context.CancelFunc
	wg     sync.WaitGroup

	locate wait.Signal // wakes the locator
	wake   wait.Signal // wakes Next

	mu sync.Mutex
	// The rest is guarded by mu.
	cursors  map[TopicPartition]*Cursor
	loops    map[int32]*fetchLoop
	buffered int64
	maxShare int64     // see grow
	ready    []*Cursor // cursors with data or an error, in order of arrival
	waiting  bool      // Next last found nothing
	closed   bool
}

// NewFetcher returns a fetcher, which the caller must close.
func (c *Client) NewFetcher(o FetcherOptions) *Fetcher {
	o.defaults()
	f := &Fetcher{
		c: c, o: o, maxShare: int64(min(o.PartitionMaxBytes, usualShare)),
		locate:  wait.NewSignal(),
		wake:    wait.NewSignal(),
		cursors: map[TopicPartition]*Cursor{},
		loops:   map[int32]*fetchLoop{},
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.wg.Go(f.runLocator)
	return f
}

// Open starts reading a partition at an offset. A Fetcher allows one Cursor per
// partition; a second one fails at its first Next.
func (f *Fetcher) Open(tp TopicPartition, offset int64) *Cursor {
	return f.OpenRange(tp, offset, math.MaxInt64)
}

// OpenRange is Open for a reader that stops once Fetched.Next has reached end. No fetch follows that one, so Close
// has none to cancel, which would cost the connection.
func (f *Fetcher) OpenRange(tp TopicPartition, offset, end int64) *Cursor {
	c := &Cursor{Partition: tp, f: f, until: end, next: offset, taken: offset, leader: -1, signal: wait.NewSignal()}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.closed:
		c.fail(ErrClosed)
	case f.cursors[tp] != nil:
		c.fail(fmt.Errorf("%s is already open in this fetcher", tp))
	default:
		f.cursors[tp] = c
		f.locate.Notify()
	}
	return c
}

// The smallest fetch size of a partition, and the largest that a near broker needs.
const (
	minShare   = 16 << 10
	usualShare = 1 << 20
)

// share returns the fetch size per partition: maxShare, reduced so that BufferBytes
// holds two fetches of each, one being read and one in flight. f.mu is held.
func (f *Fetcher) share() int32 {
	even := max(f.o.BufferBytes/int64(2*max(len(f.cursors), 1)), minShare)
	return int32(min(even, f.maxShare))
}

// grow doubles the fetch size after a reader has run dry during a backlog: a fetch must bring enough
// for a whole round trip. f.mu is held.
func (f *Fetcher) grow() { f.maxShare = min(2*f.maxShare, int64(f.o.PartitionMaxBytes)) }

// Next waits for data from any cursor. If a cursor fails, Next returns it with its
// error and a nil Fetched. If ctx ends, the Cursor is nil too.
func (f *Fetcher) Next(ctx context.Context) (*Cursor, *Fetched, error) {
	for {
		if c, got, err, ok := f.takeAny(); ok {
			return c, c.verify(got), err
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

func (f *Fetcher) takeAny() (*Cursor, *Fetched, error, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, nil, ErrClosed, true
	}
	for len(f.ready) > 0 {
		c := f.ready[0]
		f.ready = f.ready[1:]
		c.ready = false
		if c.closed {
			continue
		}
		if got, err, ok := c.take(); ok {
			if len(f.ready) > 0 {
				f.wake.Notify()
			}
			f.waiting = false
			return c, got, err, true
		}
	}
	f.waiting = true
	return nil, nil, nil, false
}

// Close stops all cursors and waits for in-flight requests. It may be called twice.
func (f *Fetcher) Close() error {
	f.mu.Lock()
	f.closed = true
	for _, c := range f.cursors {
		c.fail(ErrClosed)
	}
	f.wake.Notify()
	f.mu.Unlock()
	f.cancel()
	f.wg.Wait()
	return nil
}

// runLocator looks up leaders for the cursors that have none, each with its own backoff.
func (f *Fetcher) runLocator() {
	for {
		pause := f.locateDue()
		select {
		case <-f.locate:
		case <-time.After(pause):
		case <-f.ctx.Done():
			return
		}
	}
}

// idleLocator is how long the locator sleeps when every cursor has a leader.
const idleLocator = time.Hour

// locateDue looks up leaders for cursors whose backoff expired, and returns how long to sleep.
func (f *Fetcher) locateDue() time.Duration {
	due, pause := f.leaderless()
	for _, c := range due {
		t, err := f.leaderOf(c)
		f.mu.Lock()
		switch {
		case c.closed || c.err != nil:
		case errors.Is(err, ErrUnknownTopic) && c.retries.n < unknownTopicTries:
			pause = min(pause, c.backOff()) // a new topic may not have propagated yet
		case err != nil && !transient(f.ctx, err):
			c.fail(err)
		case err != nil || !f.assignLeader(c, t):
			pause = min(pause, c.backOff())
		}
		f.mu.Unlock()
	}
	return pause
}

// leaderless returns the cursors due for a leader lookup, and the time until the next is due.
func (f *Fetcher) leaderless() (due []*Cursor, pause time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pause = idleLocator
	for _, c := range f.cursors {
		if c.leader >= 0 || c.err != nil {
			continue
		}
		if left := time.Until(c.retryAt); left > 0 {
			pause = min(pause, left)
		} else {
			due = append(due, c)
		}
	}
	return due, pause
}

// leaderOf returns the cursor's topic, refreshed if it proved stale or lacks the partition.
func (f *Fetcher) leaderOf(c *Cursor) (*Topic, error) {
	f.mu.Lock()
	stale := c.stale
	f.mu.Unlock()
	if stale != nil {
		return f.c.refresh(f.ctx, c.Partition.Topic, stale)
	}
	t, err := f.c.topic(f.ctx, c.Partition.Topic)
	if err == nil && int(c.Partition.Partition) >= len(t.Partitions) {
		_, t, err = f.c.findPartition(f.ctx, c.Partition)
	}
	return t, err
}

// assignLeader hands a cursor to its leader's fetch loop, or fails it. It returns false
// if the partition has no leader. f.mu is held.
func (f *Fetcher) assignLeader(c *Cursor, t *Topic) bool {
	p, err := t.partition(c.Partition.Partition)
	if err != nil {
		c.fail(err)
		return true
	}
	if c.topicID != ([16]byte{}) && c.topicID != t.ID {
		c.fail(fmt.Errorf("%s: %w; its position %d belongs to the topic that was deleted", c.Partition, ErrTopicRecreated, c.next))
		return true
	}
	if p.Leader < 0 {
		c.stale = t
		return false
	}
	c.topicID = t.ID
	c.leader = p.Leader
	c.epoch = p.LeaderEpoch
	c.stale = t
	loop := f.loops[p.Leader]
	if loop == nil {
		loop = &fetchLoop{f: f, broker: p.Leader, wake: wait.NewSignal(), input: fetchpace.Input{Pacer: f.o.Pacer}}
		f.loops[p.Leader] = loop
		f.wg.Go(loop.run)
	}
	loop.wake.Notify()
	return true
}
