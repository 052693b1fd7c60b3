package cli

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
)

// TestOneWishTwoSignals: timeout(1) sends SIGTERM twice, and the second used to end
// the process in the middle of its last epoch.
func TestOneWishTwoSignals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, done := make(chan os.Signal, 2), make(chan struct{})
		ended := make(chan shutdownResult, 1)
		go func() { ended <- awaitShutdown(got, done, term.StopGrace) }()
		got <- syscall.SIGTERM
		time.Sleep(signalDebounce)
		synctest.Wait()
		if len(ended) > 0 {
			t.Fatal("the same signal once more is taken for a second wish")
		}
		got <- syscall.SIGTERM
		if <-ended != secondSignal {
			t.Error("a second wish is not heard")
		}
		go func() { ended <- awaitShutdown(got, done, term.StopGrace) }()
		if <-ended != graceExpired {
			t.Error("what does not stop is waited for without end")
		}
		go func() { ended <- awaitShutdown(got, done, term.StopGrace) }()
		close(done)
		if <-ended != cleanExit {
			t.Error("the end is taken for a signal")
		}
	})
}
