package dataflow

import (
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// emptyRows recognizes the row that an aggregate without keys emits for empty input, such as a count of 0, in the operators
// downstream. Every table begins empty, so a failure on that row, such as a division by its count, is no fault of the input:
// the operator just has no result for it.
//
// A mark on the row would not survive the state of a join, a scan or the way to another shard. So the row is known by its
// values, which are computed when the first row fails. Stateless operators are run on the row. Through other operators that
// emit a table, its columns are followed by name.
type emptyRows struct {
	plan     *plan.Plan
	progress *monitor.Progress

	find   sync.Once
	values map[string][]rowValues // by the name of the operator that they reach; a backfill's copy has the same name
	logged sync.Map               // the names of the operators that have warned
}

// rowValues holds the encoded values of some columns of a row, by name.
type rowValues map[string]string

// isEmptyTableRow reports whether a row that has failed in an operator is the row for an empty table, or was joined with it. It
// warns once for each operator.
func (r *emptyRows) isEmptyTableRow(n *dsl.Node, b *columnar.Batch, row int32, cause error) bool {
	r.find.Do(r.findValues)
	if !slices.ContainsFunc(r.values[n.Name], func(v rowValues) bool { return v.match(valuesOf(b, row)) }) {
		return false
	}
	if _, logged := r.logged.LoadOrStore(n.Name, true); !logged {
		r.progress.Context(n).Log().Warn("the row for an empty table has no result; to get null instead, write try(...)", "cause", r.plan.Graph.Hide(cause.Error()))
	}
	return true
}

func (r *emptyRows) findValues() {
	r.values = map[string][]rowValues{}
	for _, f := range r.plan.Stages {
		if n := f.Head; n.Table != nil && len(n.Table.Key) == 0 {
			op, _ := n.Op.New()
			if rower, ok := op.(operator.EmptyRower); ok {
				r.follow(plan.Port{Node: n}, rower.EmptyRow())
			}
		}
	}
}

// follow passes a batch with the row for an empty table to the readers of a port. b can be nil.
func (r *emptyRows) follow(from plan.Port, b *columnar.Batch) {
	if b == nil {
		return
	}
	for row := range b.Selected() {
		values := valuesOf(b, row)
		for _, in := range r.plan.Consumers[from] {
			if n := in.Node; n.Kind == dsl.Operator && !plan.Keyed(n) && n.Op.Calls == 0 {
				r.values[n.Name] = append(r.values[n.Name], values)
				r.run(n, b.Select([]int32{row}))
			} else {
				r.followByName(in, values)
			}
		}
	}
}

// run runs a new instance of a stateless operator on the row, and follows its results. If the operator fails, it has no
// results.
func (r *emptyRows) run(n *dsl.Node, b *columnar.Batch) {
	_ = guard(n, func() error {
		op, err := n.Op.New()
		if err == nil {
			err = op.Open(&operators.Context{Name: n.Name})
		}
		if err != nil {
			return err
		}
		defer op.Close()
		return op.Process(0, b, emptyRowOutput{r, n})
	})
}

// followByName passes some of the row's values to an input of a node, and on to its readers.
func (r *emptyRows) followByName(in plan.Input, values rowValues) {
	n := in.Node
	if n.Kind != dsl.Operator || plan.Keyed(n) && n.Table == nil && !n.Op.EmitsChanges {
		return // a lookup's results are rows of its stream, which must not be lost
	}
	passed := values.passedBy(in)
	if len(n.Inputs) > 1 {
		r.values[n.Name] = append(r.values[n.Name], passed) // what fails in a join is a pair
	} else if values.readBy(n) { // otherwise a joined row would fail for its own values
		r.values[n.Name] = append(r.values[n.Name], values)
	}
	for _, e := range plan.Outputs(n) {
		if len(passed) == 0 || plan.CarriesRejected(e) {
			continue
		}
		for _, next := range r.plan.Consumers[plan.PortOf(e)] {
			r.followByName(next, passed)
		}
	}
}

// passedBy returns the values that a node passes on from an input, under the names that it gives them.
func (v rowValues) passedBy(in plan.Input) rowValues {
	n, passed := in.Node, rowValues{}
	switch {
	case n.Op.PassesThrough:
		return v
	case in.Index < len(n.Op.Through):
		for name, from := range n.Op.Through[in.Index] {
			passed[name] = v[from]
		}
	case plan.Keyed(n):
		for name, value := range v {
			if in.Index > 0 {
				name = n.Config.Values["prefix"].Text + name
			}
			passed[name] = value
		}
	}
	maps.DeleteFunc(passed, func(name, value string) bool { return value == "" || n.Schema.Index(name) < 0 })
	return passed
}

// readBy reports whether an operator with one input reads any of the columns.
func (v rowValues) readBy(n *dsl.Node) bool {
	read := n.Op.Columns
	return len(read) == 0 || read[0] == nil || slices.ContainsFunc(read[0], func(name string) bool { return v[name] != "" })
}

// match reports whether v and other have a column in common, and agree in all common columns.
func (v rowValues) match(other rowValues) (matches bool) {
	for name, value := range v {
		if has, known := other[name]; known {
			if has != value {
				return false
			}
			matches = true
		}
	}
	return matches
}

// valuesOf returns a row's values, except in columns that were pruned.
func valuesOf(b *columnar.Batch, row int32) rowValues {
	var encoder columnar.KeyEncoder
	var encoded columnar.Keys
	values, one := rowValues{}, b.Select([]int32{row})
	for i, column := range b.Schema.Columns {
		if b.Cols[i] != nil {
			encoder.EncodeValues(one, []int{i}, &encoded)
			values[column.Name] = string(encoded.Key(row))
		}
	}
	return values
}

// emptyRowOutput is the operators.Output of emptyRows.run.
type emptyRowOutput struct {
	rows *emptyRows
	node *dsl.Node
}

func (o emptyRowOutput) Emit(b *columnar.Batch) error { return o.EmitTo(plan.MainPort, b) }

func (o emptyRowOutput) EmitTo(port string, b *columnar.Batch) error {
	declared := *b // see nodeOutput.conform
	declared.Schema = dsl.Edge{From: o.node, Port: port}.Schema()
	o.rows.follow(plan.Port{Node: o.node, Name: port}, &declared)
	return nil
}

func (emptyRowOutput) RowError(*columnar.Batch, int32, error) {}
