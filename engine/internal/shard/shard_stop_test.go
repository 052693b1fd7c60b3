package shard

import (
	"testing"
	"testing/synctest"
)

// A worker that joined its group again after a rewind replaced the channel while a goroutine of
// its last take-over had yet to read it.
func TestUntilStoppedKeepsItsChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := make(chan struct{})
		s := stopRequest{stop: first}
		ctx, cancel := s.UntilStopped(t.Context())
		defer cancel()
		s.stop = make(chan struct{})
		close(first)
		if synctest.Wait(); ctx.Err() == nil {
			t.Error("the context outlives its run")
		}
	})
}
