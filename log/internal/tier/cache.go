package tier

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// maxLoads is how many loads of one cache run at once.
	maxLoads = 16
	// keepTime is how long an entry waits for its reader.
	keepTime = 5 * time.Second
	// holdTime is how long a reader that takes an entry in pieces can make others wait for its memory.
	holdTime = 15 * time.Second
	// graceTime is how long a load waits before it evicts what is unread. The fetch that has asked for it
	// may be about to read that.
	graceTime = 100 * time.Millisecond
	// retryTime is how long a failed load is remembered.
	retryTime = time.Second
	// idleTime is how long an entry stays while no other needs its memory.
	idleTime = time.Minute
	// entryBytes is about the size of an entry without its value.
	entryBytes = 512
)

// cache loads parts of objects in the background, within a budget. No reader waits in it.
//
// With plain LRU, one fetch for a thousand partitions would evict each block before it is read, and
// never make progress. So:
//
//  1. Loads start in the order in which they were first asked for, once their memory is free.
//  2. An entry stays until it has been read to its end, or its reader has stayed away. The former go first.
//  3. Reading ahead uses only memory that nobody waits for, and leaves a quarter for new readers.
type cache struct {
	budget int
	work   wait.Signal

	mu      sync.Mutex
	entries map[part]*entry
	queued  list.List // of *entry, oldest first
	started list.List // of *entry, least recently used first
	bytes   int       // of the started entries
	loads   int
}

// part names an entry.
type part struct {
	owner uint64
	n     int
}

// load describes how to get an entry.
type load struct {
	part
	more  int // how many of the following parts it has too
	bytes int // an estimate
	// run returns the value and its size. A []byte goes back to the pool when it is evicted.
	run func(context.Context) (value any, bytes int, err error)
}

type entry struct {
	load
	done   context.Context // ends with the load, or when that is given up
	finish context.CancelFunc
	asked  time.Time
	ahead  bool // it was loaded before anyone asked for it

	// Guarded by cache.mu.
	place   *list.Element
	loaded  bool
	value   any
	err     error
	retryAt time.Time // set when err is first returned
	readers int
	spent   bool      // it has been read to its end
	usedAt  time.Time // when a piece was first taken
	keep    time.Time // it is not dropped before
}

// Loading is the error of a read that needs something from the store. Try again when Done has ended.
type Loading struct{ Done context.Context }

func (Loading) Error() string { return "the tier has not answered yet" }

func newCache(budget int) *cache {
	return &cache{budget: budget, work: wait.NewSignal(), entries: map[part]*entry{}}
}

// acquire returns an entry, which the caller must release, or the error of its load, or Loading.
func (c *cache) acquire(l load) (*entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, now := c.entries[l.part], time.Now()
	if e != nil && e.err != nil {
		if e.retryAt.IsZero() {
			e.retryAt = now.Add(retryTime)
		}
		if now.Before(e.retryAt) && now.Before(e.keep) {
			return nil, e.err
		}
		c.evict(e)
		e = nil
	}
	if e == nil {
		e = c.enqueue(l, false)
	}
	if !e.loaded {
		e.keep = now.Add(keepTime)
		return nil, Loading{e.done}
	}
	e.readers++
	c.started.MoveToBack(e.place)
	return e, nil
}

// use is how much of an entry a reader has taken.
type use uint8

const (
	tookNothing use = iota
	tookPiece
	tookRest
)

// release ends a use of an entry.
func (c *cache) release(e *entry, u use) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	e.readers--
	e.spent = u == tookRest
	if u == tookPiece && e.usedAt.IsZero() {
		e.usedAt = now
	}
	e.keep = now
	if u == tookNothing || u == tookPiece && now.Sub(e.usedAt) < holdTime-keepTime {
		e.keep = now.Add(keepTime)
	}
	if e.spent && c.queued.Len() > 0 {
		c.work.Notify()
	}
}

// extent reports whether a part has an entry, and returns the number after that entry's last part. Without an
// entry it returns the next number that has one, but at most limit.
func (c *cache) extent(p part, limit int) (end int, cached bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[p]; e != nil {
		return e.n + e.more + 1, true
	}
	for p.n < limit && c.entries[p] == nil {
		p.n++
	}
	return p.n, false
}

// prefetch starts a load that a reader will soon ask for. It reports false if there is no room.
func (c *cache) prefetch(l load) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[l.part] != nil {
		return true
	}
	if c.queued.Len() >= maxLoads {
		return false
	}
	claimed := l.bytes + c.budget/4
	for at := c.queued.Front(); at != nil; at = at.Next() {
		claimed += at.Value.(*entry).bytes
	}
	if !c.makeRoom(claimed, time.Now(), false) {
		return false
	}
	c.enqueue(l, true)
	return true
}

// enqueue requires mu, as do the methods down to evict.
func (c *cache) enqueue(l load, ahead bool) *entry {
	e := &entry{load: l, ahead: ahead, asked: time.Now(), keep: time.Now().Add(keepTime)}
	e.done, e.finish = context.WithCancel(context.Background())
	e.place = c.queued.PushBack(e)
	for p := l.part; p.n <= l.n+l.more; p.n++ {
		c.entries[p] = e
	}
	c.work.Notify()
	return e
}

// makeRoom evicts entries, and reports whether bytes then fit. Only an urgent load takes the place of
// what a slow reader has asked for.
func (c *cache) makeRoom(bytes int, now time.Time, urgent bool) bool {
	return c.evictUntil(bytes, func(e *entry) bool { return e.spent }) ||
		c.evictUntil(bytes, func(e *entry) bool { return (urgent || e.ahead) && !e.keep.After(now) })
}

// evictUntil evicts dispensable entries until bytes fit, and reports whether they do.
func (c *cache) evictUntil(bytes int, dispensable func(*entry) bool) bool {
	for at := c.started.Front(); at != nil && c.bytes+bytes > c.budget; {
		e := at.Value.(*entry)
		at = at.Next()
		if e.loaded && e.readers == 0 && dispensable(e) {
			c.evict(e)
		}
	}
	return c.bytes+bytes <= c.budget
}

func (c *cache) forget(e *entry) {
	for p := e.part; p.n <= e.n+e.more; p.n++ {
		if c.entries[p] == e { // the loads of two readers can overlap
			delete(c.entries, p)
		}
	}
}

func (c *cache) evict(e *entry) {
	c.forget(e)
	c.started.Remove(e.place)
	c.bytes -= e.bytes
	if b, ok := e.value.([]byte); ok {
		buffers.Put(b, false)
	}
}

// run starts loads until ctx ends.
func (c *cache) run(ctx context.Context) {
	var loading sync.WaitGroup
	defer loading.Wait()
	idle := time.NewTicker(idleTime)
	defer idle.Stop()
	for {
		var retry <-chan time.Time
		if e, blocked := c.next(); e != nil {
			loading.Go(func() { c.fill(ctx, e) })
			continue
		} else if blocked {
			retry = time.After(graceTime)
		}
		select {
		case <-c.work:
		case <-retry:
		case now := <-idle.C:
			c.mu.Lock()
			c.evictUntil(c.budget, func(e *entry) bool { return now.Sub(e.keep) >= idleTime })
			c.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// next returns the entry to load now, or else whether one waits for memory.
func (c *cache) next() (e *entry, blocked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for now := time.Now(); c.queued.Len() > 0 && c.loads < maxLoads; {
		e = c.queued.Front().Value.(*entry)
		abandoned := e.keep.Before(now)
		if !abandoned && !c.makeRoom(min(e.bytes, c.budget), now, now.Sub(e.asked) >= graceTime) {
			return nil, true
		}
		c.queued.Remove(e.place)
		if !abandoned {
			e.place = c.started.PushBack(e)
			c.bytes += e.bytes
			c.loads++
			return e, false
		}
		c.forget(e)
		e.finish() // a reader that still waits asks again
	}
	return nil, false
}

func (c *cache) fill(ctx context.Context, e *entry) {
	value, bytes, err := e.run(ctx)
	c.mu.Lock()
	c.bytes, c.loads = c.bytes-e.bytes+bytes+entryBytes, c.loads-1
	e.loaded = true
	e.value = value
	e.bytes = bytes + entryBytes
	e.err = err
	e.keep = time.Now().Add(keepTime)
	e.run = nil // it refers to an index or a chain
	c.mu.Unlock()
	e.finish()
	c.work.Notify()
}
