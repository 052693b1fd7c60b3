package dataflow

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// tableSplit computes the watermark of a split that a temporal join reads as table changes. The
// join needs the table up to each row's time, but a table can be quiet for months. Hence:
//
//  1. While changes arrive, the watermark is the time of the last one.
//  2. After event_time.idle without changes, by default tableQuiet, it follows the lowest watermark of the joined
//     streams. It ignores other tables, since two quiet ones would wait for each other. With on_silence: wait it
//     follows only the other splits of its source, as a stream does.
//  3. A change older than the watermark takes effect at the watermark. So no change is late, and
//     no emitted row has to be retracted.
//  4. Unless the table has its history, no watermark is sent before the initial snapshot is read.
//     Snapshot rows are valid from the beginning of time: their times, and the watermarks
//     committed meanwhile, are shifted below operators.SinceEver. The join may still tell their
//     versions apart; see operators.Plan.Dated.
//  5. When it ends in a bounded pipeline it keeps its watermark, because its file may grow. Later
//     stream rows wait for the end-of-input flush, so their results are provisional. A task stops
//     waiting beyond maxAfterTable such rows.
type tableSplit struct {
	streams      *splitPeers
	snapshot     bool          // the initial snapshot is being read
	quiet        time.Duration // see rule 2; never if it is math.MaxInt64
	waits        bool          // on_silence: wait
	streamsEnded bool          // no later change is needed

	told int64 // the watermark of the streams at the last AdvanceTables; the coordinator owns it
}

// tableQuiet is how long a table split must be idle before it follows the streams.
const tableQuiet = time.Second

// newTableSplit returns nil unless an operator reads the source as table changes.
func newTableSplit(p *plan.Plan, n *dsl.Node, streams *splitPeers, watermark int64) *tableSplit {
	if !p.Tables[n] {
		return nil
	}
	t := &tableSplit{streams: streams, snapshot: !n.History && watermark < operators.SinceEver, quiet: tableQuiet}
	if awaitsTable(p, n) {
		t.quiet, t.waits = cmp.Or(n.EventTime.Idle, math.MaxInt64), n.EventTime.Waits
	}
	return t
}

// awaitsTable reports whether a source is a table that says for how long a join by time must wait for its changes.
func awaitsTable(p *plan.Plan, n *dsl.Node) bool {
	t := n.EventTime
	return p.Tables[n] && t != nil && (t.Waits || t.IdleStated) && p.JoinsByTime(n)
}

// committed converts the clock's watermark to the one to commit.
func (t *tableSplit) committed(watermark int64) int64 {
	if t == nil || !t.snapshot || watermark == columnar.MinTime {
		return watermark
	}
	return watermark - operators.Ever
}

// fromCommitted undoes committed.
func fromCommitted(watermark int64) int64 {
	if watermark == columnar.MinTime || watermark >= operators.SinceEver {
		return watermark
	}
	return watermark + operators.Ever
}

// followStreams advances the clock to the streams' watermark once the split is idle.
func (t *tableSplit) followStreams(c *splitClock, now time.Time) {
	if c.atEndSince.IsZero() {
		return
	}
	t.endSnapshot(c)
	if t.waits || !t.isIdle(c, now) {
		return
	}
	switch least, began := t.streams.watermark(); {
	case !began:
	case least == columnar.MaxTime:
		t.streamsEnded = true
	default:
		c.raise(eventtime.Add(least, 1))
	}
}

// isAwaited reports whether the split can hold a join back for longer than users would notice.
func (t *tableSplit) isAwaited() bool { return t.waits || t.quiet > tableQuiet }

// isIdle reports whether the split has been at its end for long enough.
func (t *tableSplit) isIdle(c *splitClock, now time.Time) bool {
	return !c.atEndSince.IsZero() && now.Sub(c.atEndSince) >= t.quiet
}

// endSnapshot records that the initial snapshot has been read.
func (t *tableSplit) endSnapshot(c *splitClock) {
	t.snapshot = false
	c.raise(operators.SinceEver)
}

// outputWatermark converts the clock's watermark to the one to send downstream, if any.
func (t *tableSplit) outputWatermark(watermark int64) (int64, bool) {
	if t.streamsEnded {
		return columnar.MaxTime, true
	}
	if t.snapshot {
		return 0, false
	}
	return watermark, watermark != columnar.MinTime
}

// watermark returns the lowest watermark of the splits that have one. It returns false if none
// has one, or only some and those are at MaxTime.
func (p *splitPeers) watermark() (least int64, began bool) {
	least = columnar.MaxTime
	waits := false
	for _, s := range p.seen {
		switch w := s.Load(); w {
		case columnar.MinTime:
			waits = true
		default:
			least, began = min(least, w), true
		}
	}
	return least, began && !(waits && least == columnar.MaxTime)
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

// maxAfterTable bounds the rows that wait for a table that has ended. Each costs many times a
// lookup, and a table that was last changed long ago would make all of a stream wait.
const maxAfterTable = 30_000

// checkEndedTables stops waiting for the table splits that have ended, if b makes that too costly.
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

// lateChanges notices changes that come after a join has stopped waiting for their table in an earlier run.
type lateChanges struct {
	until int64                     // the stream rows before it have their final results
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
	if slices.ContainsFunc(b.EventTime, func(at int64) bool { return at >= operators.SinceEver && at < j.until }) {
		j.warn(n.ChangeSource(input).Name, fmt.Sprintf("it has new changes from before %s, and the rows that %s has joined up to then lack them; "+
			"append to a table before its stream, or run all input again with a new --data", eventtime.Time(j.until).Format(time.RFC3339), n.Name))
		j.warn = nil
	}
}

// splitPeers holds the watermarks of the streams that a table follows; see tableSplit.
type splitPeers struct{ seen []*atomic.Int64 }
