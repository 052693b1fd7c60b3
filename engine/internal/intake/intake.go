// Package intake runs the receivers of sources that cannot seek, such as `mqtt` and `http_server`; see
// connectors.IntakePlan. A receiver is the connector's Receive function. It appends what arrives to an internal topic,
// the intake, which the pipeline then reads like any other topic.
//
// The package writes and trims the intakes. It does not feed their records to the pipeline, and takes no part in any
// epoch.
package intake

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// The last epoch is read every refreshEvery. While an append waits, it is read as often as minRefreshGap allows.
	refreshEvery   = time.Second
	minRefreshGap  = 50 * time.Millisecond
	refreshTimeout = 10 * time.Second
	// drainTimeout is how long a clean stop waits for the pipeline to read what this worker has received.
	drainTimeout = 5 * time.Second
)

// backoff paces the calls of a receiver that fails.
var backoff = wait.Backoff{First: 100 * time.Millisecond, Max: 10 * time.Second}

// Options configures a Set.
type Options struct {
	Plan        *plan.Plan
	Client      *client.Client
	Logger      *slog.Logger
	Principal   string // for the messages about ACLs
	AtLeastOnce bool   // the log has no transactions, so nothing fences a receiver
	// Running returns the intakes that the last committed epoch has, whichever worker has committed it.
	Running func(context.Context) (map[*dsl.Node]plan.Intake, error)
	// AwaitLeadership waits until this worker is the active worker. The returned context is done when that leadership
	// ends.
	AwaitLeadership func(context.Context) (context.Context, error)
	// Connector returns the environment of a source, with connectors.Ownership.
	Connector func(*dsl.Node) connectors.Env
	// ForgetOutage stops showing a source's outage, without claiming that it is over.
	ForgetOutage func(*dsl.Node)
	// Paused, if not nil, reports whether the pipeline reads nothing, and returns a channel that is closed when that may have changed.
	Paused func() (bool, <-chan struct{})
}

// Set is the intakes of one worker.
//
// A worker that stands by takes requests too, and may run another version than the active worker. So all that a Set
// knows of the pipeline comes from the last epoch in the log: which intakes exist, what they are called, and how far
// they were read.
//
//  1. A record is acknowledged only once it is durable, and only if a recent epoch has its intake.
//  2. A source with one owner appends in transactions, under an ID that it initializes after Confirm
//     and before it reads the cursor. So a replaced worker cannot put old values after new values.
//  3. Trimming keeps every unread record, and the last cursor.
type Set struct {
	Options
	queues      map[*dsl.Node]*queue
	wantRefresh wait.Signal             // asks keepRefreshing to read the last epoch now
	fail        context.CancelCauseFunc // ends the receivers of the current run
}

// failure is the error with which a receiver has ended the run.
type failure struct{ error }

// New returns a Set for the intakes of a plan. The plan need not have any.
func New(o Options) *Set {
	s := &Set{Options: o, queues: map[*dsl.Node]*queue{}, wantRefresh: wait.NewSignal()}
	for _, n := range o.Plan.Intakes() {
		s.queues[n] = newQueue(n, o.Plan, o.Client, s.wantRefresh)
	}
	return s
}

// Extend adds to a source's environment what the reader of its intake needs. For a node without an intake it returns
// env.
func (s *Set) Extend(n *dsl.Node, env connectors.Env) connectors.Env {
	if q := s.queues[n]; q != nil {
		return env.WithService(connector.IntakeReading(q))
	}
	return env
}

// Start starts the receivers. A receiver with one owner waits until this worker is the active worker.
//
// The worker should stop once ctx is done or a receiver has failed, but it must first read the records that it has
// acknowledged. The context stop is done only after that. finish ends all goroutines, and returns a receiver's failure.
func (s *Set) Start(ctx context.Context) (stop context.Context, finish func() error) {
	if len(s.queues) == 0 {
		return ctx, func() error { return nil }
	}
	ctx, s.fail = context.WithCancelCause(ctx)
	stop, stopped := context.WithCancel(context.WithoutCancel(ctx))
	var receivers, all sync.WaitGroup
	for n, q := range s.queues {
		if n.Source.Intake.Push {
			receivers.Go(func() { s.keepReceiving(ctx, q, s.push) })
		}
	}
	active := false
	receivers.Go(func() { active = s.runWhileLeading(ctx) })
	all.Go(func() { s.keepRefreshing(stop) })
	all.Go(func() {
		defer stopped()
		receivers.Wait()
		if active {
			s.drain(stop)
		}
	})
	return stop, func() error {
		s.fail(nil)
		receivers.Wait() // the requests in progress need keepRefreshing
		stopped()
		all.Wait()
		f, _ := errors.AsType[failure](context.Cause(ctx))
		return f.error
	}
}

// runWhileLeading runs the trimming and the receivers with one owner, whenever this worker is the active worker. It
// reports whether ctx has ended during such a leadership.
func (s *Set) runWhileLeading(ctx context.Context) bool {
	for ctx.Err() == nil {
		leadership, err := s.AwaitLeadership(ctx)
		if err != nil {
			return false
		}
		var running sync.WaitGroup
		for n, q := range s.queues {
			running.Go(func() { s.trim(leadership, q) })
			if !n.Source.Intake.Push {
				running.Go(func() { s.keepReceiving(leadership, q, s.pull) })
			}
		}
		running.Wait()
	}
	return true
}

// keepReceiving calls receive, and retries it after transient errors. It stops calling when ctx ends, the source has
// nothing more to receive, or the source fails permanently.
func (s *Set) keepReceiving(ctx context.Context, q *queue, receive func(context.Context, *queue, connectors.Env) error) {
	env := s.Connector(q.node)
	h := &health{Health: env.Health(), connected: &q.connected, forget: func() { s.ForgetOutage(q.node) }}
	defer h.end(ctx)
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		switch err := receive(ctx, q, env.WithService(h)); {
		case ctx.Err() != nil:
			return
		case err == nil:
			h.Outage(nil) // the source may become idle
			<-ctx.Done()
		case errors.Is(err, connectors.ErrTransient):
			h.Outage(err)
		default:
			s.fail(failure{fmt.Errorf("source %s: %w", q.node.Name, err)})
		}
		if time.Since(began) > backoff.Max {
			n = 0
		}
		_ = wait.For(ctx, backoff.Delay(n))
	}
}

// keepRefreshing updates the queues from the last committed epoch until ctx ends.
func (s *Set) keepRefreshing(ctx context.Context) {
	for wait.For(ctx, minRefreshGap) == nil {
		if err := s.refreshQueues(ctx); err != nil && ctx.Err() == nil {
			s.Logger.Debug("could not look at the intakes", "error", err) // appends fail too, and show the outage
		}
		select {
		case <-time.After(refreshEvery):
		case <-s.wantRefresh:
		case <-ctx.Done():
		}
	}
}

func (s *Set) refreshQueues(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	began := time.Now()
	running, err := s.Running(ctx)
	if err != nil {
		return err
	}
	for n, q := range s.queues {
		err = errors.Join(err, q.update(ctx, running[n], began))
		s.Connector(n).Health().Backlog(q.view().backlog)
	}
	return err
}

// drain waits until the pipeline has read what this worker has appended, so that a clean stop leaves
// nothing unread, unless the pipeline is paused.
func (s *Set) drain(ctx context.Context) {
	if s.Paused != nil {
		if paused, _ := s.Paused(); paused {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for n, q := range s.queues {
		if _, err := q.await(ctx, func(v view) bool { return v.Read >= v.written }); errors.Is(err, context.DeadlineExceeded) {
			s.Logger.Warn("stopping with unread records in an intake; the next run reads them", "source", n.Name)
		}
	}
}
