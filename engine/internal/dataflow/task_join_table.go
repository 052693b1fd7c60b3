package dataflow

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// awaitsTable reports whether a source is a table whose event_time states how long a join by time must wait for its changes,
// with `on_silence: wait` or idle. eventtime's split_table.go has the rules for the watermark of a table.
func awaitsTable(p *plan.Plan, n *dsl.Node) bool {
	return p.Tables[n] && n.TableWait != nil && p.JoinsByTime(n)
}

// A stream-table join treats watermarks specially. It ignores the senders of a lookup's table and
// of any computed table, and gets a separate watermark for the table changes that it reads.

// registerSender makes the tasks await a sender's loading, and excludes it from the watermarks to
// which it does not contribute.
func (st *stage) registerSender(n *dsl.Node, sender int, f *plan.Fragment) {
	stream, changes, table := f.InputKinds(n)
	for _, t := range st.tasks {
		t.load.expect(sender, n.Op.Lookup && (changes || table))
		if !plan.JoinsTable(n) {
			continue
		}
		if !stream && (!changes || n.Op.Lookup || n.Op.ByCommit) {
			t.min.each[sender] = columnar.MaxTime
		}
		if t.tables != nil && !changes {
			t.tables.each[sender] = columnar.MaxTime
		}
	}
}

// announceWatermark lets the join of a dated table drop the versions that it passes within one call.
func (t *task) announceWatermark() {
	if j, ok := t.op.(operator.WatermarkExpecter); ok && t.node.Op.Dated {
		j.ExpectWatermark(t.dueWatermark())
	}
}

// endTable announces that a table split has ended but keeps its watermark.
func (s *splitTask) endTable() error {
	if err := s.sendWatermark(); err != nil {
		return err
	}
	for _, e := range s.chain.exchanges {
		if e.Node.ReadsChanges(s.node) && !e.Node.Op.Lookup && !e.Node.Op.ByCommit {
			if err := e.Broadcast(exchange.Message{Kind: exchange.EndedKind}); err != nil {
				return err
			}
		}
	}
	return nil
}

// maxAfterTable bounds the stream rows that a task keeps waiting for a table that has ended: 30,000. A waiting row costs many
// times as much as a lookup, and a table that was last changed long ago would make all of a stream wait.
const maxAfterTable = 30_000

// checkEndedTables stops waiting for the table splits that have ended, once b takes the waiting stream rows beyond
// maxAfterTable.
func (t *task) checkEndedTables(input int, b *columnar.Batch) error {
	if len(t.ended) == 0 || plan.IsTableInput(t.node, input) {
		return nil
	}
	for _, at := range b.EventTime {
		if at >= t.tables.min {
			t.afterTable++
		}
	}
	if t.afterTable <= maxAfterTable {
		return nil
	}
	for _, sender := range t.ended {
		if err := t.handle(sender, exchange.Message{Kind: exchange.WatermarkKind, Watermark: columnar.MaxTime}); err != nil {
			return err
		}
	}
	t.ended = nil
	return nil
}

// lateChanges warns of a table's changes that come too late: in an earlier run, the join has stopped waiting for the table and
// joined rows without them.
type lateChanges struct {
	until int64                     // the stream rows before this time have their final results
	warn  func(source, text string) // nil if no change can be too late
}

func (b *Builder) lateChanges(n *dsl.Node) lateChanges {
	until, known := b.env.Emitted(n)
	if !known || n.Op.Lookup || !b.env.Plan.Graph.Bounded() {
		return lateChanges{}
	}
	return lateChanges{until, b.env.Progress.WarnOnce}
}

func (j *lateChanges) check(n *dsl.Node, input int, b *columnar.Batch) {
	if j.warn == nil || n.ChangeSource(input) == nil {
		return
	}
	if slices.ContainsFunc(b.EventTime, func(at int64) bool { return at >= operator.SinceEver && at < j.until }) {
		j.warn(n.ChangeSource(input).Name, fmt.Sprintf("it has new changes from before %s, and the rows that %s has joined up to then lack them; "+
			"append to a table before its stream, or run all input again with a new --data", eventtime.Time(j.until).Format(time.RFC3339), n.Name))
		j.warn = nil
	}
}
