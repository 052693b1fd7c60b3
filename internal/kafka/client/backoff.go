package client

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// retryDelays bounds the backoff. The first delay is short because the most common cause, an
// in-process leader or coordinator change, takes milliseconds. The last is short enough
// to resume promptly after an outage.
var retryDelays = wait.Backoff{First: 5 * time.Millisecond, Max: time.Second}

// warnAfter is the number of attempts, about four seconds, before a warning is logged.
const warnAfter = 12

// backoff counts the attempts of one operation. The zero value is ready to use.
type backoff struct{ n int }

// next returns the delay before the next attempt. It doubles each time, less up to a
// quarter of jitter so that clients do not retry in lockstep.
func (b *backoff) next() time.Duration {
	d := retryDelays.Delay(b.n)
	b.n++
	return d - time.Duration(rand.Int64N(int64(d)/4+1))
}

// wait pauses before the next attempt and fails if ctx ends first.
func (b *backoff) wait(ctx context.Context) error {
	return wait.For(ctx, b.next())
}

// retry calls attempt with backoff until it succeeds, fails permanently or ctx ends.
// It calls warn, if not nil, once after warnAfter failures.
func retry(ctx context.Context, warn func(cause error), attempt func() error) error {
	for b := (backoff{}); ; {
		err := attempt()
		if err == nil || !transient(ctx, err) {
			return err
		}
		if werr := b.wait(ctx); werr != nil {
			return fmt.Errorf("%w (last: %w)", werr, err)
		}
		if b.n == warnAfter && warn != nil {
			warn(err)
		}
	}
}
