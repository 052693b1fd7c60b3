package shard

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// ErrStopped ends a run that was asked to end.
var ErrStopped = errors.New("stopped")

// stopGrace is how long a run that was asked to end continues to run steps. It leaves the remaining steps to the next
// run, which must then run the same version of the pipeline.
const stopGrace = 5 * time.Second

var errStopGrace = errors.New("the run was asked to end")

// stopRequest tracks whether, and since when, the run has been asked to end.
type stopRequest struct {
	stop     <-chan struct{} // closed to ask for the last epoch
	stopSeen time.Time
}

// stopped reports whether the run was asked to end.
func (s *stopRequest) stopped(ctx context.Context) bool {
	return wait.Ready(s.stop) || ctx.Err() != nil
}

// UntilStopped returns a context that is canceled when the run is asked to end.
func (s *stopRequest) UntilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := s.stop // the goroutine may outlive this membership, and the next one replaces the channel
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// outOfGrace reports whether the run must end although steps are left.
func (s *stopRequest) outOfGrace(ctx context.Context) bool { return s.stoppedFor(ctx) >= stopGrace }

// stoppedFor returns the time since the coordinator first saw that the run was asked to end, or 0.
func (s *stopRequest) stoppedFor(ctx context.Context) time.Duration {
	if !s.stopped(ctx) {
		s.stopSeen = time.Time{}
		return 0
	}
	if s.stopSeen.IsZero() {
		s.stopSeen = time.Now()
	}
	return time.Since(s.stopSeen)
}

// awaitStopGrace waits until stop is closed and stopGrace has passed, and then returns errStopGrace. It returns nil if
// ctx ends first.
func awaitStopGrace(ctx context.Context, stop <-chan struct{}) error {
	select {
	case <-stop:
		if wait.For(ctx, stopGrace) == nil {
			return errStopGrace
		}
	case <-ctx.Done():
	}
	return nil
}
