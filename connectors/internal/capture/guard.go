package capture

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const (
	// guardEvery is about how long a statement of the application waits for a snapshot.
	guardEvery = 100 * time.Millisecond
	// firstPauseLimit is how long a snapshot stays open while the pipeline takes no rows. The limit doubles each time,
	// so that a slow pipeline does not cut a table into ever more Ranges.
	firstPauseLimit = 5 * time.Second
)

var (
	// ErrInterrupted ends a session for the sake of the server. The next begins when the pipeline asks for rows.
	ErrInterrupted = errors.New("the snapshot was interrupted")
	// ErrBlocking is ErrInterrupted for a snapshot that another session has waited for.
	ErrBlocking = fmt.Errorf("%w for a statement that waited for it, and continues afterwards", ErrInterrupted)

	errPaused = fmt.Errorf("%w, and continues when the pipeline takes rows again", ErrInterrupted)
)

// Guard repeats a check of an open snapshot until stop is called, and passes its first error to fail. The check has
// a connection of its own, which a short snapshot never opens.
func Guard[C interface{ Close() }](ctx context.Context, fail func(error), connect func(context.Context) (C, error), check func(context.Context, C) error) (stop func()) {
	// To cancel a query would leave an error in the server's log, so stop only ends the pauses.
	guarding, cancel := context.WithCancel(ctx)
	var guard sync.WaitGroup
	guard.Go(func() {
		if wait.For(guarding, guardEvery) != nil {
			return
		}
		conn, err := connect(ctx)
		if err != nil {
			fail(err)
			return
		}
		defer conn.Close()
		for guarding.Err() == nil {
			if err := check(ctx, conn); err != nil {
				fail(err)
				return
			}
			_ = wait.For(guarding, guardEvery)
		}
	})
	return func() {
		cancel()
		guard.Wait()
	}
}
