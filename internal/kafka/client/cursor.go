package client

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/wait"
)

// staleAfter is how long beyond the long poll a fetched high watermark stays valid, so
// that a hung broker is not mistaken for an idle partition.
const staleAfter = 2 * time.Second

// Cursor is a position in one partition. One goroutine at a time calls its
// methods.
type Cursor struct {
	Partition TopicPartition

	f      *Fetcher
	signal wait.Signal // wakes Next
	until  int64       // see OpenRange
	timer  *time.Timer // of Poll

	// The rest is guarded by f.mu.
	next     int64 // offset of the next fetch
	taken    int64 // Next of the last Fetched that was taken
	queue    []*Fetched
	queued   int64 // bytes in queue
	seeks    int   // counts SeekTo calls, to detect stale fetches
	inFlight bool
	waiting  bool  // Next is blocked
	large    int32 // fetch size for batches above the cursor's share; 0 uses the share
	paused   bool
	closed   bool
	ready    bool // is in f.ready
	suspect  bool // it has met a damaged batch; see verify
	err      error

	held  bool             // its next fetch is
	round *fetchpace.Round // waits until the reader has come back for more; or nil

	topicID [16]byte
	leader  int32  // -1 until the locator finds it
	epoch   int32  // leader epoch
	stale   *Topic // the metadata that named the leader
	retries backoff
	retryAt time.Time // when the locator looks again

	unreadableSince time.Time // when the broker first failed to send the records at next

	end    int64     // highest high watermark since SeekTo
	seenAt time.Time // time of the last response; zero while fetches fail
}

// Fetched is a contiguous range of one partition. It is immutable and may be retained
// until Release.
type Fetched struct {
	Partition TopicPartition
	From      int64 // fetch offset; Records skips earlier records
	Next      int64 // position after this range
	// Batches are complete, validated v2 record batches, possibly compressed. Control
	// batches are omitted, as are aborted batches under ReadCommitted.
	Batches       [][]byte
	HighWatermark int64
	LastStable    int64
	LogStart      int64
	AtEnd         bool // Next is the high watermark
	Bytes         int  // size of the record data received
	// HasHoles is set if compaction has removed records from the range, or from its first batch. Markers and
	// aborted batches that are still in the log are no holes.
	HasHoles bool
	// Received is when the broker's response arrived.
	Received time.Time

	decompressBytes int64
	unverified      bool     // see Cursor.verify
	buffer          []byte   // holds Batches
	recycler        recycler // takes buffer back; nil if it is left to the collector
}

// Release lets a later fetch reuse the memory of Batches, which spares clearing and collecting it.
// Batches and all records read from them become invalid. Calling it is optional.
func (f *Fetched) Release() {
	if f.recycler != nil {
		f.recycler.Recycle(f.buffer)
	}
	f.Batches = nil
	f.buffer = nil
	f.recycler = nil
}

// Next waits for the next range of the partition, or for ctx. A result holds no records if the
// fetch reached the end or passed only markers and aborted records. Errors other than ctx's
// stop the cursor: *OffsetOutOfRangeError (resume with SeekTo), ErrTopicRecreated,
// ErrUnknownTopic, a corrupt or old-format batch, or an authorization failure.
func (c *Cursor) Next(ctx context.Context) (*Fetched, error) { return c.await(ctx, nil) }

// Poll is like Next, but returns nil and no error after timeout.
func (c *Cursor) Poll(ctx context.Context, timeout time.Duration) (*Fetched, error) {
	c.f.mu.Lock()
	if c.held { // nobody looks for records meanwhile, so the partition must not seem quiet
		timeout += staleAfter
	} else if c.f.o.Pacer.Resting() { // the next response ends the wait, unless it is overdue
		timeout += max(time.Until(c.seenAt.Add(idleMaxWait+c.f.o.MaxWait)), 0)
	}
	c.f.mu.Unlock()
	if c.timer == nil {
		c.timer = time.NewTimer(timeout)
	} else {
		c.timer.Reset(timeout)
	}
	defer c.timer.Stop()
	return c.await(ctx, c.timer.C)
}

func (c *Cursor) await(ctx context.Context, timeout <-chan time.Time) (*Fetched, error) {
	for {
		c.f.mu.Lock()
		got, err, ok := c.take()
		if !ok && !c.waiting {
			c.waiting = true
			c.leaveRound()
			c.wakeLoop()
		}
		c.f.mu.Unlock()
		if ok {
			return c.verify(got), err
		}
		select {
		case <-c.signal:
		case <-timeout:
			return nil, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// TryNext is like Next but does not block; ok is false if nothing is buffered.
func (c *Cursor) TryNext() (got *Fetched, ok bool, err error) {
	c.f.mu.Lock()
	got, err, ok = c.take()
	c.f.mu.Unlock()
	return c.verify(got), ok, err
}

// leaveRound ends the reader's part in a round; f.mu is held.
func (c *Cursor) leaveRound() {
	c.round.Done()
	c.round = nil
}

// take removes the head of the queue; f.mu is held.
func (c *Cursor) take() (*Fetched, error, bool) {
	if len(c.queue) == 0 {
		return nil, c.err, c.err != nil
	}
	got := c.queue[0]
	c.queue[0] = nil
	if len(c.queue) == 1 {
		c.queue = c.queue[:0] // which keeps the memory
	} else {
		c.queue = c.queue[1:]
	}
	c.count(-int64(got.Bytes))
	c.taken = got.Next
	if len(c.queue) > 0 || c.err != nil {
		c.markReady()
	}
	if loop := c.f.loops[c.leader]; loop != nil && !c.inFlight && c.fetchable() {
		loop.wake.Notify()
	}
	return got, nil, true
}

// push queues a fetch result; f.mu is held. Consecutive empty results are merged, so an
// unread cursor's queue does not grow.
func (c *Cursor) push(got *Fetched) {
	got.Received = time.Now()
	if n := len(c.queue); n > 0 && len(got.Batches) == 0 && len(c.queue[n-1].Batches) == 0 {
		got.From, got.HasHoles = c.queue[n-1].From, got.HasHoles || c.queue[n-1].HasHoles
		c.count(int64(got.Bytes - c.queue[n-1].Bytes))
		c.queue[n-1] = got
	} else {
		c.queue = append(c.queue, got)
		c.count(int64(got.Bytes))
	}
	c.next, c.waiting = got.Next, false
	c.markReady()
}

// count adds to the bytes in the queue; f.mu is held. The loop of any broker may be asleep
// because the shared buffer was full.
func (c *Cursor) count(bytes int64) {
	f := c.f
	wasFull := f.buffered >= f.o.BufferBytes
	c.queued += bytes
	f.buffered += bytes
	if wasFull && f.buffered < f.o.BufferBytes {
		for _, loop := range f.loops {
			loop.wake.Notify()
		}
	}
}

// markReady signals that the cursor has data or an error; f.mu is held.
func (c *Cursor) markReady() {
	c.signal.Notify()
	if !c.ready {
		c.ready = true
		c.f.ready = append(c.f.ready, c)
	}
	c.f.wake.Notify()
}

// fail sets the error that Next returns once the queue is drained; f.mu is held.
func (c *Cursor) fail(err error) {
	if c.err == nil {
		c.err = err
		c.seenAt = time.Time{}
		c.markReady()
	}
}

// forgetLeader hands the cursor back to the locator; f.mu is held.
func (c *Cursor) forgetLeader() {
	c.leader, c.seenAt = -1, time.Time{}
	c.held = false
	c.backOff()
	c.f.locate.Notify()
}

// backOff delays the next leader lookup; f.mu is held. The delay grows until a fetch succeeds.
func (c *Cursor) backOff() time.Duration {
	d := c.retries.next()
	c.retryAt = time.Now().Add(d)
	return d
}

// fetchable reports whether the cursor is active and has buffer space; f.mu is held.
func (c *Cursor) fetchable() bool {
	if c.paused || c.err != nil || c.closed {
		return false
	}
	return c.waiting || c.queued < int64(c.fetchBytes()) && c.f.buffered < c.f.o.BufferBytes
}

// fetchBytes returns how many bytes to request for the partition; f.mu is held.
func (c *Cursor) fetchBytes() int32 { return max(c.large, c.f.share()) }

// AtEnd reports whether everything up to a recently fetched high watermark was
// consumed. It is false while fetches fail, hang or have not started.
func (c *Cursor) AtEnd() bool {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	return !c.seenAt.IsZero() && time.Since(c.seenAt) <= c.f.o.MaxWait+staleAfter && c.taken >= c.end
}

// Position returns the offset after everything that Next has returned.
func (c *Cursor) Position() int64 {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	return c.taken
}

// SeekTo discards buffered data and any out-of-range error, and continues at offset.
func (c *Cursor) SeekTo(offset int64) {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	c.seek(offset)
}

// seek is SeekTo; f.mu is held.
func (c *Cursor) seek(offset int64) {
	c.drop()
	c.seeks++
	c.unreadableSince = time.Time{}
	c.next = offset
	c.taken = offset
	c.end = 0
	c.seenAt = time.Time{}
	if _, ok := c.err.(*OffsetOutOfRangeError); ok {
		c.err = nil
	}
	c.wakeLoop()
}

// Pause stops fetching this partition. Buffered data is kept.
func (c *Cursor) Pause() {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	c.paused = true
	c.seenAt = time.Time{}
}

// Resume undoes Pause.
func (c *Cursor) Resume() {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	c.paused = false
	c.wakeLoop()
}

// Close closes the cursor and frees its buffered data. It may be called twice.
func (c *Cursor) Close() {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	if c.closed {
		return
	}
	c.drop()
	c.fail(ErrClosed)
	c.closed = true
	if c.f.cursors[c.Partition] == c {
		delete(c.f.cursors, c.Partition)
	}
}

// drop empties the queue; f.mu is held.
func (c *Cursor) drop() {
	c.count(-c.queued)
	c.queue = nil
	c.leaveRound()
}

// wakeLoop makes the fetch loop reconsider the cursor; f.mu is held.
func (c *Cursor) wakeLoop() {
	if loop := c.f.loops[c.leader]; loop != nil {
		loop.wake.Notify()
	}
}
