package ask

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/lineage"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// openRows finds the first open window among the rows of a sink that pass the query's filters. The answer does not
// show that: it can add windows up, and one stays open after its end if the pipeline is behind.
type openRows struct {
	in   *run
	grid *lineage.Grid // of the sink's time; nil for sessions

	mu    sync.Mutex
	first int64 // MaxTime if there is none
}

// openColumns returns the columns that tell a sink's open windows, or nil if it has none.
func (p *Plan) openColumns() []string {
	switch sink := p.sink(); {
	case sink == nil || sink.Time == "" || p.env.Follow || p.q.Records:
	case sink.Final != "":
		return []string{sink.Time, sink.Final}
	case sink.Lineage[sink.Time].Grouped && (sink.Table || sink.Bounded):
		return []string{sink.Time}
	}
	return nil
}

// watchOpenRows taps the graph behind the input's filters, which include those of a SELECT.
func (r *run) watchOpenRows() {
	nodes, columns := r.whole.graph.Nodes, r.openColumns()
	at := slices.IndexFunc(nodes, func(n *dsl.Node) bool { return n.Name == r.stepPrefix()+question.WatchStep })
	if at < 0 || columns == nil {
		return
	}
	rows := &openRows{in: r, first: columnar.MaxTime}
	column := nodes[at].Schema.Columns[nodes[at].Schema.Index(columns[0])]
	if kind := column.Type.Kind; kind != columnar.Timestamp && kind != columnar.Date { // the query has declared another
		return
	}
	rows.grid = r.gridOf(r.sink().Lineage[column.Name], column)
	r.opens = append(r.opens, rows)
	last := lastFilter(nodes, nodes[at], columns)
	create := last.Op.New
	last.Op.New = func() (operators.Operator, error) {
		op, err := create()
		return tap{op, rows}, err
	}
}

// lastFilter returns the last filter that all rows of a node must pass while they have some columns, or else that node.
func lastFilter(nodes []*dsl.Node, from *dsl.Node, columns []string) *dsl.Node {
	for last := from; ; {
		readers := slices.DeleteFunc(slices.Clone(nodes), func(n *dsl.Node) bool {
			return !slices.Contains(slices.Concat(n.Inputs...), dsl.Edge{From: from})
		})
		if len(readers) != 1 || readers[0].Op == nil || len(readers[0].Inputs[0]) != 1 {
			return last
		}
		from = readers[0]
		op := from.Op
		changes := func(name string) bool { return !op.PassesThrough && (op.Through == nil || op.Through[0][name] != name) }
		if !op.InPlace || slices.ContainsFunc(columns, changes) {
			return last
		}
		if from.Verb == "filter" {
			last = from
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
	for row, t := range o.in.timesIn(b, b.Schema.Index(sink.Time)) {
		marked := final != nil && final.IsValid(int(row)) && !final.Value(int(row))
		if t < o.first && (marked || o.grid != nil && o.in.isCurrent(o.grid, t)) {
			o.first = t
		}
	}
}

// firstIn returns the time of the answer's first window that has open rows, or MaxTime if the answer ends before it.
func (o *openRows) firstIn(windows []*windowColumn) int64 {
	i := slices.IndexFunc(windows, func(w *windowColumn) bool { return w.Origin == o.in.sink().Time && !w.Windows.Ends })
	if i < 0 || o.first == columnar.MaxTime {
		return o.first
	}
	if start, _ := windows[i].grid.Bounds(o.first); start <= windows[i].last {
		return start
	}
	return columnar.MaxTime
}

// tap shows openRows what a stateless operator emits.
type tap struct {
	operators.Operator
	rows *openRows
}

func (t tap) Process(input int, b *columnar.Batch, out operators.Output) error {
	return t.Operator.Process(input, b, tappedOutput{out, t.rows})
}

type tappedOutput struct {
	operators.Output
	rows *openRows
}

func (t tappedOutput) Emit(b *columnar.Batch) error {
	t.rows.observe(b)
	return t.Output.Emit(b)
}
