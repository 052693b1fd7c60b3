package testwait

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder keeps what a wait prints, instead of failing the test.
type recorder struct {
	testing.TB
	output string
}

func (r *recorder) Log(args ...any) { r.output += fmt.Sprint(args...) }

func (r *recorder) Fatal(args ...any) {
	r.Log(args...)
	runtime.Goexit()
}

func outputOf(t *testing.T, wait func(testing.TB)) string {
	r := &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait(r)
	}()
	<-done
	return r.output
}

func TestAHangNamesItsCauseAndTheGoroutines(t *testing.T) {
	for cause, wait := range map[string]func(testing.TB){
		"3 of 4 rows": func(t testing.TB) { For(t, func() error { return errors.New("3 of 4 rows") }) },
		"a leader":    func(t testing.TB) { Until(t, "a leader", func() bool { return false }) },
		"the answer":  func(t testing.TB) { Receive(t, "the answer", make(chan int)) },
		"the calls":   func(t testing.TB) { <-Context(t).Done() },
	} {
		synctest.Test(t, func(t *testing.T) {
			output := outputOf(t, wait)
			if !strings.HasPrefix(output, "still waiting after 3m0s: "+cause) || !strings.Contains(output, "testwait.outputOf") {
				t.Errorf("waiting for %s printed:\n%s", cause, output)
			}
		})
	}
}

func TestASlowEventIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = Limit - time.Second
		due := time.Now().Add(slow)
		Until(t, "the time", func() bool { return time.Now().After(due) })

		answers := make(chan int)
		time.AfterFunc(slow, func() { answers <- 42 })
		if got := Receive(t, "the answer", answers); got != 42 {
			t.Errorf("received %d, want 42", got)
		}
	})
}

func TestAContextEndsWithItsTest(t *testing.T) {
	var ctx context.Context
	t.Run("test", func(t *testing.T) { ctx = Context(t) })
	if cause := context.Cause(ctx); cause != context.Canceled {
		t.Errorf("the context ended with %v", cause)
	}
}
