package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/statestore"
)

// ledgers holds the ledgers of one generation's sinks; see endofinput.go. The coordinator calls its
// methods while the tasks are paused. All of them accept a nil receiver, which has no ledgers.
type ledgers struct {
	state   *statestore.Task
	book    *ledger.Book
	streams map[*dsl.Node]*ledger.Stream
	tables  map[*dsl.Node]*ledger.Table

	outdated map[*dsl.Node]int64 // rows that the open epoch has found outdated, by sink
	expired  time.Time           // see expireEvery
}

// openLedgers opens the ledger of every sink, or returns nil if the pipeline keeps none.
func openLedgers(g *dsl.Graph, backend *state.Backend, last *committed.Epoch) (*ledgers, error) {
	name, tasks, _ := backend.Of(state.LedgerNode)
	if tasks == nil {
		return nil, nil
	}
	book, err := ledger.Open(tasks[0].View(name))
	if err != nil {
		return nil, fmt.Errorf("open the sinks' ledgers: %w", err)
	}
	l := &ledgers{
		state: tasks[0], book: book,
		streams: map[*dsl.Node]*ledger.Stream{}, tables: map[*dsl.Node]*ledger.Table{}, outdated: map[*dsl.Node]int64{},
	}
	for _, n := range g.Nodes {
		switch {
		case n.Kind != dsl.Sink:
		case n.Table != nil:
			l.tables[n] = book.Table(last.TargetID(n), n.Inputs[0][0].Schema(), plan.KeyColumns(n))
		default:
			l.streams[n] = book.Stream(last.StableName(n))
			if err := l.streams[n].Adopt(last.Provisional[last.StableName(n)].Known); err != nil {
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

// endClosing is called once all rows of the closing epoch have reached the sinks.
func (l *ledgers) endClosing(g *dataflow.Generation) error {
	if l == nil || l.book.Empty() {
		return nil
	}
	return l.settle(g, func(_ *dsl.Node, stream *ledger.Stream) (int64, error) { return stream.Settle() })
}

// expireEvery is how often a pipeline that no longer ends looks through its streams' ledgers.
const expireEvery = 10 * time.Second

// expire is like endClosing for an epoch of a pipeline that no longer ends.
func (l *ledgers) expire(g *dataflow.Generation, stopping bool) error {
	if l == nil || l.book.Empty() {
		return nil
	}
	if !stopping && time.Since(l.expired) < expireEvery {
		return l.settle(g, nil)
	}
	l.expired = time.Now()
	return l.settle(g, func(n *dsl.Node, stream *ledger.Stream) (int64, error) { return stream.Expire(g.WatermarkAt(n)) })
}

// settle corrects the tables' sinks. outdated, if not nil, counts the rows that a stream's sink cannot take back.
func (l *ledgers) settle(g *dataflow.Generation, outdated func(*dsl.Node, *ledger.Stream) (int64, error)) (err error) {
	for n, table := range l.tables {
		if err := table.Settle(g.SideWriter(n)); err != nil {
			return err
		}
	}
	if outdated == nil {
		return nil
	}
	for n, stream := range l.streams {
		if l.outdated[n], err = outdated(n, stream); err != nil {
			return fmt.Errorf("sink %s: %w", n.Name, err)
		}
	}
	return nil
}

// recordLedgers adds the ledgers' changes to the open epoch, and reports whether there were any.
func (s *Shard) recordLedgers(ctx context.Context) (changed bool, err error) {
	if s.ledgers == nil {
		return false, nil
	}
	s.Last.HasLedgers = !s.ledgers.book.Empty()
	if changed, err = s.Last.RetireProvisional(s.txn.log); err != nil {
		return false, err
	}
	w := s.txn.newWriter(ctx)
	err = s.ledgers.state.Changes(func(partition int32, key, value []byte) error {
		changed = true
		return w.AppendChange(partition, key, value)
	})
	if err != nil {
		return false, fmt.Errorf("write the sinks' ledgers: %w", err)
	}
	return changed, nil
}

// commitLedgers makes the open epoch's changes to the ledgers final.
func (s *Shard) commitLedgers() {
	if s.ledgers == nil {
		return
	}
	s.ledgers.state.Commit()
	s.Last.Provisional = nil
	for n, rows := range s.ledgers.outdated {
		s.Progress.Node(n).Outdated.Add(rows)
	}
	clear(s.ledgers.outdated)
}
