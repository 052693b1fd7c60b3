package gocall

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
)

// countedCalls is how many calls a Watch counts between two readings. Cheap code makes far more, and is spared an
// atomic write for each of the others.
const countedCalls = 1 << 14

// watches holds the open watches by the ID of their goroutine.
var watches = struct {
	sync.Mutex
	byGoroutine map[string]*Watch
}{byGoroutine: map[string]*Watch{}}

// Watch counts the calls of a program's code that one goroutine makes, so that another goroutine can tell slow code
// from code that never returns. The callers find it by their goroutine, because an expression has no context.
type Watch struct {
	goroutine string
	calls     atomic.Int64
	until     atomic.Int64 // calls stops there
	canceled  atomic.Bool
	release   func() bool
}

// NewWatch watches the calling goroutine until Close. Once ctx has ended, that goroutine exits at its next
// Counter.Count, since the rest of a batch can take minutes. Its work must be of no use by then.
func NewWatch(ctx context.Context) *Watch {
	w := &Watch{goroutine: goroutineID()}
	w.until.Store(countedCalls)
	w.release = context.AfterFunc(ctx, func() { w.canceled.Store(true) })
	watches.Lock()
	defer watches.Unlock()
	watches.byGoroutine[w.goroutine] = w
	return w
}

// Calls returns how many calls have begun, of which at most countedCalls since the last reading.
func (w *Watch) Calls() int64 {
	calls := w.calls.Load()
	w.until.Store(calls + countedCalls)
	return calls
}

// Stack returns the lines of the program at which the goroutine is, or "" if it runs none. It stops the world briefly.
func (w *Watch) Stack() string {
	return findStack(func(trace string) bool { return hasID(trace, w.goroutine) })
}

// Close ends the watch.
func (w *Watch) Close() {
	w.release()
	watches.Lock()
	defer watches.Unlock()
	delete(watches.byGoroutine, w.goroutine)
}

// Counter reports calls to the Watch of the goroutine that uses it first, if that has one. The zero value is ready.
type Counter struct{ watch *Watch }

// Count precedes each call of a program's code.
func (c *Counter) Count() {
	if c.watch == nil {
		c.watch = currentWatch()
	}
	if c.watch.calls.Load() < c.watch.until.Load() {
		c.watch.calls.Add(1)
	}
	if c.watch.canceled.Load() {
		c.exit()
	}
}

// exit ends the goroutine, unless the counter has passed to another one.
func (c *Counter) exit() {
	if c.watch = currentWatch(); c.watch.canceled.Load() {
		runtime.Goexit()
	}
}

func currentWatch() *Watch {
	id := goroutineID()
	watches.Lock()
	defer watches.Unlock()
	if w := watches.byGoroutine[id]; w != nil {
		return w
	}
	return &Watch{}
}
