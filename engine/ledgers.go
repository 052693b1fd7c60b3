package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
)

// ledgers holds the ledgers of one generation's sinks; see endofinput.go. The coordinator calls its
// methods while the tasks are paused. All of them accept a nil receiver, which has no ledgers.
type ledgers struct {
	build   *builder
	task    *task // never runs: it holds the state for checkpoints
	book    *ledger.Book
	streams map[*dsl.Node]*ledger.Stream
	tables  map[*dsl.Node]*ledger.Table

	outdated map[*dsl.Node]int64 // rows that the open epoch has found outdated, by sink
	expired  time.Time           // see expireEvery
}

// openLedgers opens the ledger of every sink, or returns nil if the pipeline keeps none.
func (b *builder) openLedgers() (*ledgers, error) {
	k := b.p.backend.states[ledgerNode]
	if k == nil {
		return nil, nil
	}
	state := k.tasks[0]
	book, err := ledger.Open(state.View(ledgerNode.Name))
	if err != nil {
		return nil, fmt.Errorf("open the sinks' ledgers: %w", err)
	}
	l := &ledgers{
		build: b, task: &task{node: ledgerNode, state: state, checkpointing: state.Checkpointing()}, book: book,
		streams: map[*dsl.Node]*ledger.Stream{}, tables: map[*dsl.Node]*ledger.Table{}, outdated: map[*dsl.Node]int64{},
	}
	last := b.p.last
	for _, n := range b.p.plan.Graph.Nodes {
		switch {
		case n.Kind != dsl.Sink:
		case n.Table != nil:
			l.tables[n] = book.Table(last.targetID(n), n.Inputs[0][0].Schema(), plan.KeyColumns(n))
		default:
			l.streams[n] = book.Stream(last.stableName(n))
			if err := l.streams[n].Adopt(last.provisional[last.stableName(n)].known); err != nil {
				return nil, fmt.Errorf("sink %s: %w", n.Name, err)
			}
		}
	}
	book.DropUnopened()
	return l, nil
}

// of returns the ledger of a stream's or a table's sink, and nil for the other.
func (l *ledgers) of(sink *dsl.Node) (*ledger.Stream, *ledger.Table) {
	if l == nil {
		return nil, nil
	}
	return l.streams[sink], l.tables[sink]
}

func (l *ledgers) beginClosing() {
	if l != nil {
		l.book.BeginClosing()
	}
}

// expireEvery is how often a pipeline that no longer ends looks through its streams' ledgers.
const expireEvery = 10 * time.Second

// endEpoch is called once all rows of an epoch have reached the sinks. It reports whether the epoch
// has changed a ledger. Provisional rows stand until the next closing, unless there will be none.
func (l *ledgers) endEpoch(e *epoch) (changed bool, err error) {
	if l != nil && !l.book.Empty() && (e.closing || !l.build.p.plan.Graph.Bounded()) {
		if err := l.settle(e); err != nil {
			return false, err
		}
	}
	return l.record()
}

// settle corrects the tables' sinks, and counts the rows that the streams' sinks cannot take back.
func (l *ledgers) settle(e *epoch) error {
	for n, table := range l.tables {
		if err := table.Settle(l.build.sideWriter(n)); err != nil {
			return err
		}
	}
	if !e.closing && !e.stopping && time.Since(l.expired) < expireEvery {
		return nil
	}
	l.expired = time.Now()
	for n, stream := range l.streams {
		var err error
		if e.closing {
			l.outdated[n], err = stream.Settle()
		} else {
			l.outdated[n], err = stream.Expire(monitor.Holding(l.build.watermarks[n]))
		}
		if err != nil {
			return fmt.Errorf("sink %s: %w", n.Name, err)
		}
	}
	return nil
}

// record adds the ledgers' changes to the open epoch, and reports whether there were any.
func (l *ledgers) record() (changed bool, err error) {
	if l == nil {
		return false, nil
	}
	p := l.build.p
	p.last.hasLedgers = !l.book.Empty()
	if changed, err = p.retireProvisional(); err != nil {
		return false, err
	}
	log := changelogFor(p.plan, l.build.out.fork())
	err = l.task.state.Changes(func(partition int32, key, value []byte) error {
		changed = true
		return log(partition, key, value)
	})
	if err != nil {
		return false, fmt.Errorf("write the sinks' ledgers: %w", err)
	}
	return changed, nil
}

// committed makes the open epoch's changes final.
func (l *ledgers) committed() {
	if l == nil {
		return
	}
	l.task.state.Commit()
	l.build.p.last.provisional = nil
	for n, rows := range l.outdated {
		l.build.p.Node(n).Outdated.Add(rows)
	}
	clear(l.outdated)
}

// checkpoint does for the ledgers what a task does for its state between two epochs.
func (l *ledgers) checkpoint(ctx context.Context, e *epoch) error {
	if l == nil {
		return nil
	}
	return l.build.p.backend.checkpoint(ctx, l.task, e)
}
