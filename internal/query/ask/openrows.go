package ask

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// A window closes for all keys at once, so a few of its rows tell whether it is open. These limits count witnesses.
const (
	witnessesPerWindow = 256
	maxWitnesses       = 1 << 18
)

// openRows finds the first open window among the rows of a sink that pass the query's conditions on time. The answer
// does not show that: it can add windows up, and one stays open after its end if the pipeline is behind.
type openRows struct {
	in   *run
	grid *lineage.Grid // of the sink's time; nil for sessions

	mu         sync.Mutex
	conditions []*expr.Eval
	first      int64 // MaxTime if there is none
	newest     int64 // of all rows, or MinTime
	offGrid    bool  // a window from before its aggregate got a zone still follows UTC

	witnesses map[uint64]witness // by the hash of the key
	witnessed map[int64]int      // how many witnesses each window has
}

// witness is a row of an open window that a keyFilter has dropped. A later record can still replace it.
type witness struct{ time, offset int64 }

// openColumns returns the columns that tell a sink's open windows, or nil if it has none.
func (p *Plan) openColumns() []string {
	switch sink := p.sink(); {
	case sink == nil || sink.Time == "" || p.env.Follow || p.q.Records:
	case sink.Final != "":
		return []string{sink.Time, sink.Final}
	case sink.Lineage[sink.Time].Grouped:
		return []string{sink.Time}
	}
	return nil
}

// watchOpenRows observes the rows before the input's filters.
func (r *run) watchOpenRows() {
	nodes, columns := r.whole.graph.Nodes, r.openColumns()
	at := slices.IndexFunc(nodes, func(n *dsl.Node) bool { return n.Name == r.stepPrefix()+question.WatchStep })
	if at < 0 || columns == nil {
		return
	}
	rows := &openRows{in: r, first: columnar.MaxTime, newest: columnar.MinTime, witnesses: map[uint64]witness{}, witnessed: map[int64]int{}}
	column := nodes[at].Schema.Columns[nodes[at].Schema.Index(columns[0])]
	if kind := column.Type.Kind; kind != columnar.Timestamp && kind != columnar.Date { // the query has declared another
		return
	}
	rows.grid = r.gridOf(r.sink().Lineage[column.Name], column)
	r.opens = append(r.opens, rows)
	rows.addFilters(nodes, nodes[at])
	r.times.open = rows
}

// addFilters takes the conditions that all rows of a node must pass, if they choose among windows. One on a key or a
// value does not: an open window can still get such a row. Only a session belongs to its key.
func (o *openRows) addFilters(nodes []*dsl.Node, from *dsl.Node) {
	schema := from.Schema
	var columns []string
	for _, c := range schema.Columns {
		if o.grid == nil || c.Name == o.in.sink().Final || c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.Date {
			columns = append(columns, c.Name)
		}
	}
	other := func(name string) bool { return !slices.Contains(columns, name) }
	for {
		readers := slices.DeleteFunc(slices.Clone(nodes), func(n *dsl.Node) bool {
			return !slices.Contains(slices.Concat(n.Inputs...), dsl.Edge{From: from})
		})
		if len(readers) != 1 || readers[0].Op == nil || !readers[0].Op.InPlace || len(readers[0].Inputs[0]) != 1 {
			return
		}
		from = readers[0]
		op := from.Op
		changes := func(name string) bool { return !op.PassesThrough && (op.Through == nil || op.Through[0][name] != name) }
		columns = slices.DeleteFunc(columns, changes)
		if from.Verb != "filter" {
			continue
		}
		zone, _ := calendar.Zone(op.Notes[0].Zone) // it has been planned
		for _, term := range question.Terms(from.Config.Get("where").Text, from.Schema) {
			p, err := expr.Compile(term, schema, expr.Options{Zone: zone})
			if err == nil && p.Type().Kind == columnar.Bool && !slices.ContainsFunc(p.Columns(), other) {
				o.conditions = append(o.conditions, p.New())
			}
		}
	}
}

func (o *openRows) observe(b *columnar.Batch) {
	sink := o.in.sink()
	var final *array.Boolean
	if i := b.Schema.Index(sink.Final); i >= 0 {
		final, _ = b.Cols[i].(*array.Boolean)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	column := b.Schema.Index(sink.Time)
	for _, t := range o.in.timesIn(b, column) {
		o.newest = max(o.newest, t)
	}
	canBeOpen := sink.Table || sink.Bounded || final != nil
	local := o.grid != nil && sink.Windows != "" && sink.Lineage[sink.Time].Windows.LocalHours
	chosen := *b
	for _, condition := range o.conditions {
		chosen.Sel, _, _ = condition.Filter(&chosen, nil) // the filter itself reports failures
		if len(chosen.Sel) == 0 {
			return
		}
	}
	for row, t := range o.in.timesIn(&chosen, column) {
		marked := final != nil && final.IsValid(int(row)) && !final.Value(int(row))
		o.offGrid = o.offGrid || local && o.grid.Splits(t)
		open := canBeOpen && t < o.first && (marked || o.grid != nil && o.in.isCurrent(o.grid, t))
		if open && b.Keys != nil { // a keyFilter has dropped the row
			o.addWitness(b.Keys.Hash[row], witness{t, b.Pos.Offset[row]})
		} else if open {
			o.first = t
		}
	}
}

func (o *openRows) addWitness(key uint64, w witness) {
	o.forget(key)
	if o.witnessed[w.time] < witnessesPerWindow && len(o.witnesses) < maxWitnesses {
		o.witnesses[key] = w
		o.witnessed[w.time]++
	}
}

// forgetReplaced removes the witnesses that the records of a batch replace or delete. The batch has Keys.
func (o *openRows) forgetReplaced(b *columnar.Batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for row := range b.Selected() {
		if w, found := o.witnesses[b.Keys.Hash[row]]; found && w.offset < b.Pos.Offset[row] {
			o.forget(b.Keys.Hash[row])
		}
	}
}

func (o *openRows) forget(key uint64) {
	w, found := o.witnesses[key]
	if !found {
		return
	}
	delete(o.witnesses, key)
	o.witnessed[w.time]--
	if o.witnessed[w.time] == 0 {
		delete(o.witnessed, w.time)
	}
}

// firstIn returns the time of the answer's first window that has open or awaited rows, or MaxTime if the answer ends before it.
func (o *openRows) firstIn(windows []*windowColumn) int64 {
	for t := range o.witnessed {
		o.first = min(o.first, t)
	}
	i := slices.IndexFunc(windows, func(w *windowColumn) bool { return w.Origin == o.in.sink().Time && !w.Windows.Ends })
	first := min(o.first, o.awaited())
	if i < 0 || first == columnar.MaxTime {
		return o.first
	}
	if start, _ := windows[i].grid.Bounds(first); start <= windows[i].last {
		return start
	}
	return columnar.MaxTime
}

// awaited returns the start of the window after the sink's newest, or MaxTime if the range or the input ends before it.
// Without the column final, nothing else tells how far the pipeline is.
func (o *openRows) awaited() int64 {
	sink := o.in.sink()
	if sink.Final != "" || sink.Bounded || o.grid == nil || o.newest == columnar.MinTime || sink.Lineage[sink.Time].Windows.Ends {
		return columnar.MaxTime
	}
	next := o.grid.From(o.newest + 1)
	if to := o.in.settings.To; !to.IsZero() && to.UnixMicro() <= next {
		return columnar.MaxTime
	}
	return next
}
