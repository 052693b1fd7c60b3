package shard

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// ledgers holds a ledger for each sink of the latest execution. A ledger records the provisional rows that an
// end-of-input flush has written, so that a later run can skip or correct them; see epoch_flush.go. The coordinator
// calls these methods while the tasks are paused.
type ledgers struct {
	commit.NopParticipant
	plan     *plan.Plan
	client   *client.Client
	txn      *commit.Transaction
	last     *committed.Epoch
	progress *monitor.Progress
	logger   *slog.Logger

	provisional bool // an end-of-input flush has begun, whose changes of state will not be kept

	state   *statestore.Task
	book    *ledger.Book                 // nil if there are no ledgers
	streams map[*dsl.Node]*ledger.Stream // by sink, and by operator for its rows in the topic of late rows
	tables  map[*dsl.Node]*ledger.Table

	writers  map[*dsl.Node]func(*columnar.Batch) error // write corrections to the sinks of tables
	outdated map[*dsl.Node]int64                       // rows that the open epoch has found outdated, by sink
	expired  time.Time                                 // when the streams' ledgers were last expired; see expireEvery
}

// close forgets the ledgers, whose state is about to be replaced.
func (l *ledgers) close() {
	*l = ledgers{plan: l.plan, client: l.client, txn: l.txn, last: l.last, progress: l.progress, logger: l.logger}
}

// open opens the ledger of every sink, if the pipeline keeps ledgers.
func (l *ledgers) open(backend *state.Backend) error {
	l.close()
	name, tasks, _ := backend.Of(state.LedgerNode)
	if tasks == nil {
		return nil
	}
	tasks[0].LimitEpoch(l.txn.Exhausted)
	book, err := ledger.Open(tasks[0].View(name))
	if err != nil {
		return fmt.Errorf("open the sinks' ledgers: %w", err)
	}
	l.writers, l.outdated = map[*dsl.Node]func(*columnar.Batch) error{}, map[*dsl.Node]int64{}
	l.streams, l.tables = map[*dsl.Node]*ledger.Stream{}, map[*dsl.Node]*ledger.Table{}
	for _, n := range l.plan.Graph.Nodes {
		switch {
		case plan.KeepsLate(n) && !l.plan.Temporary:
			l.streams[n] = book.Stream(l.last.Names.Of(n)+"."+plan.LatePort, 0) // no sink's name has a dot
		case n.Kind != dsl.Sink, l.plan.Temporary && !l.plan.HoldsTable(n):
		case n.Table != nil:
			l.tables[n] = book.Table(l.last.Names.TargetID(n), n.Inputs[0][0].Schema(), plan.KeyColumns(n))
		default:
			l.streams[n] = book.Stream(l.last.Names.Of(n), l.last.Sinks.LedgerSalt(n))
		}
	}
	book.DropUnopened()
	l.state, l.book = tasks[0], book
	return nil
}

// of returns a sink's ledger. At most one result is set, depending on whether the sink writes a stream or a table.
func (l *ledgers) of(sink *dsl.Node) (*ledger.Stream, *ledger.Table) {
	return l.streams[sink], l.tables[sink]
}

// beginEndFlush begins the end-of-input flush whose first epoch has the given number.
func (l *ledgers) beginEndFlush(number uint64) {
	l.provisional = !l.plan.Temporary
	for _, n := range l.plan.Graph.Nodes {
		l.progress.Node(n).HeldBack.Store(0) // a failed flush has counted the same rows
	}
	if l.book != nil {
		l.book.BeginEndFlush(number)
	}
}

func (l *ledgers) isProvisional() bool { return l.provisional }

// keepTags tells the ledgers that the end-of-input flush takes more than one epoch; see ledger.Book.KeepFlushNumbers.
func (l *ledgers) keepTags() {
	if l.book != nil {
		l.book.KeepFlushNumbers()
	}
}

// finishEndFlush deals with the rows of earlier flushes that this flush has not repeated: it corrects the tables'
// sinks, and counts the streams' rows as outdated. It is called once all rows of the flush have reached the sinks, and
// again in each epoch until it reports done.
func (l *ledgers) finishEndFlush(ex *dataflow.Execution) (done bool, err error) {
	if l.book == nil || l.book.Empty() {
		return true, nil
	}
	return l.correctSinks(ex, func(_ *dsl.Node, stream *ledger.Stream) (int64, bool, error) { return stream.Reconcile() })
}

// warnOfHeld logs a warning for each stream's sink from which the finished end-of-input flush has held rows back.
func (l *ledgers) warnOfHeld() {
	for _, n := range l.plan.Graph.Nodes {
		if held := l.progress.Node(n).HeldBack.Load(); held > 0 {
			l.logger.Warn("results that are still open, such as the last window, are held back until later input makes them final, since this sink cannot take a row back; "+
				"to get them now, write a table, or run without --data and --brokers", "sink", n.Name, "rows", held)
		}
	}
}

// expireEvery is how often a pipeline that was bounded, and no longer is, checks its streams' ledgers for expired rows.
const expireEvery = 10 * time.Second

// expire does the job of finishEndFlush in a pipeline that is no longer bounded, and so has no flush. It corrects the
// tables' sinks, and drops the streams' provisional rows that the watermark has passed.
func (l *ledgers) expire(ex *dataflow.Execution, stopping bool) (done bool, err error) {
	if l.book == nil || l.book.Empty() {
		return true, nil
	}
	if !stopping && time.Since(l.expired) < expireEvery {
		return l.correctSinks(ex, nil)
	}
	done, err = l.correctSinks(ex, func(n *dsl.Node, stream *ledger.Stream) (int64, bool, error) {
		rows, done, err := stream.Expire(ex.WatermarkAt(n))
		if !done || !stopping {
			return rows, done, err
		}
		more, done, err := stream.Expire(ex.WatermarkAt(n)) // the pass may have begun at an earlier watermark
		return rows + more, done, err
	})
	if done {
		l.expired = time.Now()
	}
	return done, err
}

// correctSinks writes corrections to the tables' sinks, as far as the epoch has room, and reports whether it has
// finished. If outdated is not nil, it is called for each stream's sink, to count the wrong rows that the sink cannot
// retract.
func (l *ledgers) correctSinks(ex *dataflow.Execution, outdated func(*dsl.Node, *ledger.Stream) (rows int64, done bool, err error)) (bool, error) {
	all := true
	for n, table := range l.tables {
		if l.writers[n] == nil {
			l.writers[n] = ex.SideWriter(n)
		}
		done, err := table.Reconcile(l.writers[n])
		if err != nil {
			return false, err
		}
		all = all && done
	}
	if outdated == nil {
		return all, nil
	}
	for n, stream := range l.streams {
		rows, done, err := outdated(n, stream)
		if err != nil {
			return false, fmt.Errorf("sink %s: %w", n.Name, err)
		}
		if n.Kind == dsl.Sink {
			l.outdated[n] = rows
		}
		all = all && done
	}
	return all, nil
}

// sweeping reports whether tombstones of dropped ledgers are left for later epochs.
func (l *ledgers) sweeping() bool { return l.book != nil && l.state.Sweeping() }

// write adds the ledgers' changes to the open epoch, and reports whether there were any.
// That decides whether the epoch commits, so it cannot wait for Record.
func (l *ledgers) write(ctx context.Context) (changed bool, err error) {
	if l.book == nil {
		return false, nil
	}
	if l.plan.Temporary {
		return l.state.Changed(), l.state.Err()
	}
	if err := l.publishOutdated(ctx); err != nil {
		return false, err
	}
	written, err := l.txn.NewWriter(ctx).AppendChanges(l.state)
	if err != nil {
		return false, fmt.Errorf("write the sinks' ledgers: %w", err)
	}
	l.last.Sinks.HasLedgers = !l.book.Empty() || l.sweeping()
	return written, nil
}

// finalize makes the open epoch's changes to the ledgers final.
func (l *ledgers) finalize() {
	if l.book == nil {
		return
	}
	l.state.Commit()
	for n, rows := range l.outdated {
		l.progress.Node(n).Outdated.Add(rows)
		if rows > 0 {
			l.logger.Warn("the sink has rows that an earlier release wrote for open windows, and later input has outdated them; "+
				"only queries of PIPELINE:SINK leave them out, so see the upgrade steps in CHANGELOG.md", "sink", n.Name, "rows", rows)
		}
	}
	clear(l.outdated)
}

// Committed implements commit.Participant.
func (l *ledgers) Committed(context.Context, *commit.Epoch) error {
	l.finalize()
	return nil
}
