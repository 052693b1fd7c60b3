package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A join with a table has to know the table up to a row's time. What a table's topic says last
// may be from March, and nobody knows whether the next change is of April or of today. So a
// split that is read for its changes has a watermark of its own kind:
//
//  1. While there are changes to read it is the time of the last one.
//  2. Once nothing more came for a second it goes with the least watermark of the streams that
//     meet the table. (Not with that of other tables: two quiet ones would wait for each other.)
//  3. A change that is read behind it takes effect at it. So none is late, and rows that
//     have left need not be taken back.
//  4. It is not passed on before what the source held at first is read, unless the table has its
//     history. Those changes count since ever: see operators.SinceEver. A split's committed
//     watermark is before that, too, while this lasts.
type tableSplit struct {
	streams      *splitPeers
	snapshot     bool // what is read counts since ever
	quiet        time.Duration
	streamsEnded bool // the streams have ended: nobody will ask for later changes
}

// tableQuiet is how long a table's split has nothing to read before it goes with the streams.
const tableQuiet = time.Second

// newTableSplit is what a split of a source begins with whose changes an operator reads; nil for
// all others.
func (p *plan) newTableSplit(n *dsl.Node, streams *splitPeers, watermark int64) *tableSplit {
	if !p.tables[n] {
		return nil
	}
	return &tableSplit{streams: streams, snapshot: !n.History && watermark < operators.SinceEver, quiet: tableQuiet}
}

// committed is the watermark to commit for a clock's.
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

// stand moves the split's clock once nothing more came for as long as is needed.
func (t *tableSplit) followStreams(c *splitClock, now time.Time) {
	if c.atEndSince.IsZero() {
		return
	}
	t.endSnapshot(c)
	if now.Sub(c.atEndSince) < t.quiet {
		return
	}
	switch least, began := t.streams.watermark(); {
	case !began:
	case least == columnar.MaxTime:
		t.streamsEnded = true
	default:
		c.raise(addTime(least, 1))
	}
}

// read notes that all that the source held has been read.
func (t *tableSplit) endSnapshot(c *splitClock) {
	t.snapshot = false
	c.raise(operators.SinceEver)
}

// sends is the watermark to pass on for a clock's; false: none.
func (t *tableSplit) outputWatermark(watermark int64) (int64, bool) {
	if t.streamsEnded {
		return columnar.MaxTime, true
	}
	if t.snapshot {
		return 0, false
	}
	return watermark, watermark != columnar.MinTime
}

// stand is the least watermark of the splits that have one; false if none has. The end of time
// is that of all.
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

// A stage's watermark is the least of its senders'. Behind an operator that joins streams with
// tables, two things are different: senders that bring nothing but a computed table, whose rows have no
// event time, do not count, and an operator that reads changes is told how far these are.

// brings says what a fragment's rows are for a keyed operator that it feeds.
func (f *fragment) inputKinds(n *dsl.Node) (stream, changes bool) {
	for i, edges := range n.Inputs {
		for _, e := range edges {
			if e.From != f.head && !slices.Contains(f.nodes, e.From) && !(slices.Contains(f.keyed, e.From) && e.From.IsLate(e.Port)) {
				continue
			}
			isChanges := i < len(n.Op.Changes) && n.Op.Changes[i]
			changes = changes || isChanges
			stream = stream || !isChanges && !isTable(e)
		}
	}
	return stream, changes
}

// isTable says whether an edge brings the rows of a computed table.
func isTable(e dsl.Edge) bool { return e.From != nil && e.From.Table != nil }

// joinsTable says whether a node has a stream and a table among its inputs.
func joinsTable(n *dsl.Node) bool {
	tables, streams := len(n.Op.Changes) > 0, false
	for _, edges := range n.Inputs {
		tables, streams = tables || isTable(edges[0]), streams || !isTable(edges[0])
	}
	return tables && streams
}

// expect tells the tasks of a stage what a sender brings.
func (st *stage) registerSender(n *dsl.Node, sender int, f *fragment) {
	if !joinsTable(n) {
		return
	}
	stream, changes := f.inputKinds(n)
	for _, t := range st.tasks {
		if !stream && !changes {
			t.min.each[sender] = columnar.MaxTime
		}
		if t.tables != nil && !changes {
			t.tables.each[sender] = columnar.MaxTime
		}
	}
}

// tablesAt takes the watermark of a sender that may bring changes.
func (t *task) tablesAt(sender int, w int64) error {
	if t.tables == nil || !t.tables.set(sender, w) {
		return nil
	}
	return t.advanceTables(t.tables.min)
}

func (t *task) advanceTables(w int64) error {
	watcher, ok := t.op.(operators.TableWatcher)
	if !ok {
		return nil
	}
	return t.call(func() error { return watcher.TableWatermark(w, t.out) })
}
