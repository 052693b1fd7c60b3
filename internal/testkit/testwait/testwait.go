// Package testwait is how tests wait for something to happen.
//
// A deadline that a healthy test can come near fails by chance on a busy machine. So every wait
// has the same limit, which only ends a hang, and a test that reaches it prints its goroutines.
// In a synctest bubble, the limit and the pauses are virtual time.
//
//	testwait.Until(t, "the first commit", func() bool { return p.Stats().Epochs > 0 })
package testwait

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"
)

// Limit ends a hang. It is several times what the slowest wait needs on two overloaded cores,
// and well below the ten minutes after which go test ends all tests of a package.
const Limit = 3 * time.Minute

// For calls try until it returns nil. At the Limit, the test ends with try's last error.
// Like t.Fatal, it must be called from the test's goroutine.
func For(t testing.TB, try func() error) {
	t.Helper()
	start := time.Now()
	for {
		before := time.Now()
		err := try()
		if err == nil {
			return
		}
		waited := time.Since(start)
		if waited >= Limit {
			t.Fatal(hang(err))
		}
		time.Sleep(pause(waited, time.Since(before)))
	}
}

// Until waits until a condition holds. what completes "waiting for".
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	notYet := errors.New(what)
	For(t, func() error {
		if holds() {
			return nil
		}
		return notYet
	})
}

// Receive waits for a channel's next value, or for it to be closed. what completes "waiting for".
func Receive[T any](t testing.TB, what string, from <-chan T) (value T) {
	t.Helper()
	timer := time.NewTimer(Limit)
	defer timer.Stop()
	select {
	case value = <-from:
	case <-timer.C:
		t.Fatal(hang(errors.New(what)))
	}
	return value
}

// Context returns a context for calls that block. It ends with the test, or the Limit after this
// call. In that case the test logs its goroutines, and a blocked call's own error fails it.
// A test that lasts longer than the Limit gives each call a context.WithTimeout instead.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithCancelCause(t.Context())
	expired := make(chan struct{})
	timer := time.AfterFunc(Limit, func() {
		defer close(expired)
		t.Log(hang(errors.New("the calls that use this context")))
		cancel(context.DeadlineExceeded)
	})
	t.Cleanup(func() {
		if !timer.Stop() {
			<-expired
		}
		cancel(nil)
	})
	return ctx
}

// pause returns the time between two tries. It grows with the wait, which it prolongs by a
// twentieth at most, and an expensive try leaves as much time to the program under test.
func pause(waited, lastTry time.Duration) time.Duration {
	return max(time.Millisecond, min(waited/20, 50*time.Millisecond), min(lastTry, 100*time.Millisecond))
}

// hang describes a wait that has reached the Limit. The cause stands before and after the
// goroutines, which can fill many screens.
func hang(cause error) string {
	stacks := make([]byte, 4<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	headline := fmt.Sprintf("still waiting after %v: %v", Limit, cause)
	return fmt.Sprintf("%s\n\n%s\n%s", headline, stacks, headline)
}
