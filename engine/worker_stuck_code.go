package engine

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
)

const (
	// stuckGrace is how long a stop waits for an operator that is known to be stuck.
	stuckGrace = 5 * time.Second
	// lastGrace is how long any call may still take after stopTimeout, which has ended its context.
	lastGrace = 3 * time.Second
)

// runUnlessStuck runs the worker, but returns without it if a stop waits for a program's code that does not return.
// Nothing can end such a call, so its goroutines stay behind. They commit nothing, since the worker has given up.
func (p *Pipeline) runUnlessStuck(ctx context.Context, run func() error) error {
	if len(p.shard.Plan.Code()) == 0 {
		return run()
	}
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	asked, tick := time.Now(), time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-tick.C:
		}
		if err := p.shard.Progress.Stuck(func(n *dsl.Node) time.Duration { return stuckLimit(n, time.Since(asked)) }); err != nil {
			p.abandoned = ended
			err = fmt.Errorf("stopped without the last epoch, which the next run repeats: %w; give that call a time limit", err)
			p.membership.Load().abandon(err)
			return err
		}
	}
}

// stuckLimit returns how long a node's call must have lasted before a stop gives up on it. waited is how long the stop
// has been waiting. A sink gets more time, since it has a context and may return when that ends.
func stuckLimit(n *dsl.Node, waited time.Duration) time.Duration {
	switch {
	case waited >= stopTimeout+lastGrace:
		return time.Second
	case waited >= stuckGrace && n.Kind != dsl.Sink:
		return monitor.StuckAfter
	}
	return math.MaxInt64
}

// abandon makes the shards give up, and leaves the group without them, so that another worker can take over.
func (w *groupMembership) abandon(cause error) {
	w.abandoned.Store(true)
	w.giveUp()
	w.reporter.Leaving(w.shard.Progress.Outcome(cause))
	ctx, cancel := context.WithTimeout(context.Background(), w.leaveTimeout)
	defer cancel()
	if m := w.group.member; m != nil {
		if err := m.Leave(ctx); err != nil {
			w.shard.Logger.Debug("could not leave the group; a standby waits for the session to expire", "error", err)
		}
	}
}
