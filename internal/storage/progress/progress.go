// Package progress tells slow work from stalled work. The code that moves bytes reports that through its
// context, so the interfaces between it and the callers that set time limits need not know.
package progress

import (
	"context"
	"io"
	"sync"
	"time"
)

type key struct{}

// Notify returns a context whose reports call moved, possibly concurrently, and also reach ctx.
func Notify(ctx context.Context, moved func()) context.Context {
	return context.WithValue(ctx, key{}, func() {
		moved()
		Report(ctx)
	})
}

// Watch returns a context for some work, and calls stalled whenever that has reported nothing for limit.
// No call runs after stop has returned.
func Watch(ctx context.Context, limit time.Duration, stalled func()) (_ context.Context, stop func()) {
	var mu sync.Mutex
	stopped := false
	whileWatching := func(do func()) func() {
		return func() {
			mu.Lock()
			defer mu.Unlock()
			if !stopped {
				do()
			}
		}
	}
	timer := time.AfterFunc(limit, whileWatching(stalled))
	stop = whileWatching(func() {
		stopped = true
		timer.Stop()
	})
	return Notify(ctx, whileWatching(func() { timer.Reset(limit) })), stop
}

// Report notes that the work of ctx has advanced.
func Report(ctx context.Context) {
	if moved, ok := ctx.Value(key{}).(func()); ok {
		moved()
	}
}

// Reader returns a reader that reports whenever r yields bytes.
func Reader(ctx context.Context, r io.Reader) io.Reader {
	return readFunc(func(p []byte) (int, error) {
		n, err := r.Read(p)
		if n > 0 {
			Report(ctx)
		}
		return n, err
	})
}

type readFunc func([]byte) (int, error)

func (read readFunc) Read(p []byte) (int, error) { return read(p) }
