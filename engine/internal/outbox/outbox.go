// Package outbox delivers committed rows to remote sinks; see connectors.OutboxPlan. An outbox is an internal topic, to
// which a sink's rows are written in the epoch's transaction. A delivery is a range of offsets in one of its partitions,
// which the connector sends to the external system, the target.
//
// The package proposes what each commit records about the deliveries, and sends the deliveries that were recorded. It
// commits nothing itself.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// DefaultKeep is long enough for a database that has lost its last commits to fail over and ask again.
const DefaultKeep = 10 * time.Minute

// Options configures a Set.
type Options struct {
	Plan   *plan.Plan
	Client *client.Client
	Logger *slog.Logger
	Env    func(*dsl.Node) connectors.Env
	Wakeup wait.Signal   // notified when Due or Err may have changed
	Keep   time.Duration // how long delivered rows stay, at least
	// MayRepeat judges the earlier results in a target that was down at the first start.
	MayRepeat MayRepeat
	// Count adds one to a counter of a sink.
	Count func(sink *dsl.Node, counter string)
	// Watch is monitor.Progress.Watch.
	Watch func(context.Context, func() monitor.Activity) *monitor.Watchdog
}

// Set holds the outboxes of a pipeline.
//
// Sending rows when their epoch commits would lose them in a crash, and a successor that sent them from
// the log would divide them into other requests, which the target cannot recognize. So each partition has a
// record in the epoch (committed.OutboxProgress), and a goroutine that does what the record says:
//
//  1. A range is sent only after the record that opens it has committed. After a commit in doubt, nothing
//     happens until the outcome is known.
//  2. A range ends where an epoch has ended, or before. No transaction in it is undecided, so every
//     attempt reads the same rows.
//  3. A range begins where the last completed range ended, and holds at least one row.
//  4. A completion commits together with its error rows. Until then it may be sent again.
//  5. Only records below a committed completion are trimmed, and a trimmed range cannot be read.
//  6. A range gets its nonce in the epoch that opens it. So its ID differs from the IDs that a restored log has lost.
//
// Only the shard's coordinating goroutine calls the methods of a Set. Between Stop and Start a Set has no outboxes.
type Set struct {
	Options
	// Hurry is set while no further rows will come, so that a delivery opens without waiting for its rows to reach the
	// batch's age.
	Hurry bool
	// Suspended lists sinks whose rows stay in their outboxes, from the next Start on. Nothing waits for them.
	Suspended []*dsl.Node

	boxes   []*box
	cleared *clearedTargets    // see fresh_start.go
	cancel  context.CancelFunc // nil while the set is stopped
	running sync.WaitGroup
	failure atomic.Pointer[error]
}

// Start begins to deliver from the last committed epoch, unless the set is already running. The caller must have fenced
// all other workers before it read that epoch. Stop the set also after an error.
func (s *Set) Start(ctx context.Context, last *committed.Epoch) error {
	if s.cancel != nil {
		return nil
	}
	ctx, s.cancel = context.WithCancel(ctx)
	s.cleared = &clearedTargets{}
	for _, n := range s.Plan.Outboxes() {
		name := last.Names.Of(n)
		b, err := openBox(s, n, name, last.Sinks.Outboxes[name])
		s.boxes = append(s.boxes, b)
		if err != nil {
			return s.fail(fmt.Errorf("open sink %s: %w", n.Name, err))
		}
	}
	for _, b := range s.boxes { // only now, since a partition reads s.boxes
		if b.suspended {
			continue
		}
		for _, p := range b.partitions {
			p.unverified.Store(b.plan.Verify != nil)
			s.running.Go(func() {
				err := p.run(ctx)
				if ctx.Err() == nil {
					s.fail(&SinkError{b.node, withRemedy(err, b.node)})
				}
			})
		}
	}
	return nil
}

// SinkError is the error that has ended a sink's deliveries.
type SinkError struct {
	Sink *dsl.Node
	Err  error
}

func (e *SinkError) Error() string { return fmt.Sprintf("sink %s: %v", e.Sink.Name, e.Err) }

func (e *SinkError) Unwrap() error { return e.Err }

// withRemedy adds advice on how to continue, if err means that the outbox topic has lost undelivered rows.
func withRemedy(err error, sink *dsl.Node) error {
	if errors.Is(err, client.ErrTopicRecreated) || errors.Is(err, client.ErrUnknownTopic) ||
		errors.Is(err, connectors.ErrOutOfRange) && !errors.As(err, new(*connectors.SetupError)) && !isBroken(err) {
		return fmt.Errorf("%w; to continue without the rows that wait, run with --drop-state %s", err, sink.Name)
	}
	return err
}

func (s *Set) fail(err error) error {
	s.failure.CompareAndSwap(nil, &err)
	s.Wakeup.Notify()
	return err
}

// Err returns the first error that has ended a partition's deliveries.
func (s *Set) Err() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Stop cancels the deliveries, waits for them and closes the sinks. It may be called twice.
func (s *Set) Stop() (err error) {
	if s.cancel == nil {
		return nil
	}
	s.cancel()
	s.running.Wait()
	for _, b := range s.boxes {
		if failed := b.close(); failed != nil {
			err = errors.Join(err, fmt.Errorf("close sink %s: %w", b.node.Name, failed))
		}
	}
	s.boxes, s.cancel = nil, nil
	s.failure.Store(nil)
	return err
}

// NewWriter returns a writer that appends the rows of one chain to a sink's outbox.
func (s *Set) NewWriter(sink *dsl.Node) (connectors.LogSink, error) {
	return newWriter(s.boxes[slices.IndexFunc(s.boxes, func(b *box) bool { return b.node == sink })])
}

// Due reports whether there is a reason to commit, besides new rows.
func (s *Set) Due() bool { return s.any(func(b *box) bool { return b.due(s.Hurry) }) }

// Urgent reports whether the open epoch should end although input waits: a sink that is behind is idle
// until the commit, or the epoch has used up the room in an outbox.
func (s *Set) Urgent() bool {
	return s.any(func(b *box) bool { return b.behind() && b.due(s.Hurry) || !b.full() && b.written() >= b.room })
}

// Full reports whether an outbox has reached its max_backlog.
func (s *Set) Full() bool { return s.any((*box).full) }

// Waiting reports whether any committed row can be delivered and is not yet known to be in its target. That includes a
// target that has not been verified yet.
func (s *Set) Waiting() bool { return s.any((*box).waiting) }

// WaitingSinks returns the names of the sinks for which Waiting is true.
func (s *Set) WaitingSinks() (names []string) {
	for _, b := range s.boxes {
		if b.waiting() {
			names = append(names, b.node.Name)
		}
	}
	return names
}

// Written reports whether the open epoch has written rows.
func (s *Set) Written() bool { return s.any(func(b *box) bool { return b.written() > 0 }) }

func (s *Set) any(is func(*box) bool) bool { return slices.ContainsFunc(s.boxes, is) }

// Complete adds the completion of the finished deliveries to the open epoch. reject must add their rejected rows to the
// same epoch.
func (s *Set) Complete(reject func(sink *dsl.Node, rows *columnar.Batch, causes []error) error) error {
	for _, b := range s.boxes {
		for _, p := range b.partitions {
			for _, r := range p.completeInEpoch() {
				if err := reject(b.node, r.rows, r.causes); err != nil {
					return err
				}
				if b.node.Table != nil {
					b.env.Doubt("its target has rejected rows, and may differ from the table")
				}
			}
		}
	}
	return nil
}

// Record adds the outboxes' records to an epoch. w must have flushed its rows.
func (s *Set) Record(o *committed.Outcome, w committed.Writer) {
	if len(s.boxes) == 0 {
		return
	}
	all, cleared := map[string]committed.Outbox{}, s.cleared.list()
	for _, b := range s.boxes {
		record := b.record
		record.Unchecked = record.Unchecked && !slices.Contains(cleared, b.target)
		record.Partitions = nil
		for _, p := range b.partitions {
			record.Partitions = append(record.Partitions, p.next(w, s.Hurry || b.written() >= b.room))
		}
		all[b.name] = record
	}
	o.SetOutboxes(all)
}

// Committed starts the deliveries that a committed epoch has opened.
func (s *Set) Committed(last *committed.Epoch) {
	for _, b := range s.boxes {
		b.commit(last.Sinks.Outboxes[b.name])
	}
}

// Aborted forgets the open epoch. A later epoch commits the completions that it had, without sending those deliveries
// again.
func (s *Set) Aborted() {
	for _, b := range s.boxes {
		b.whole, b.caughtUp = false, false
		for _, p := range b.partitions {
			p.reset()
		}
	}
}
