package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// Results returns the stateless operator that computes the origin's results (operators.Plan.After), or nil if there is
// none, and the rest of the path. The first edge of rest has the table's columns as the pipeline file names them.
func (t TablePath) Results() (stage *dsl.Node, rest TablePath) {
	if len(t.Edges) > 1 && t.Origin.Op != nil && t.Edges[1].From.Op == t.Origin.Op.After {
		return t.Edges[1].From, TablePath{t.Origin, t.Edges[1:]}
	}
	return nil, t
}

// Carries returns the origin's column that reaches the reader unchanged under the given name, or "".
func (t TablePath) Carries(name string) string {
	_, rest := t.Results()
	for _, n := range slices.Backward(rest.steps()) {
		name = carriedBy(n, name)
	}
	return name
}

func carriedBy(n *dsl.Node, name string) string {
	switch {
	case n.Op.PassesThrough || n.Op.Output == n.Inputs[0][0].Schema():
		return name
	case len(n.Op.Through) > 0:
		return n.Op.Through[0][name]
	}
	return ""
}

// Uses returns the origin's columns that decide which rows reach the reader, and which values these rows have in the
// named columns.
func (t TablePath) Uses(names []string) []string {
	_, rest := t.Results()
	for _, n := range slices.Backward(rest.steps()) {
		used := n.Inputs[0][0].Schema().Names()
		if len(n.Op.Columns) > 0 && n.Op.Columns[0] != nil {
			used = slices.Clone(n.Op.Columns[0])
		}
		for _, name := range names {
			if from := carriedBy(n, name); from != "" {
				used = append(used, from)
			}
		}
		names = used
	}
	return names
}

// Needs returns the columns of an input that a keyed operator, or any node downstream of it, reads.
func Needs(n *dsl.Node, input int) []string {
	if input < len(n.Needs) && n.Needs[input] != nil {
		return n.Needs[input]
	}
	return n.Inputs[input][0].Schema().Names()
}

// ColumnsUsed returns the columns of a table on which the state of the keyed operator reader depends. It returns nil if
// the operator does not read that table.
func ColumnsUsed(reader, table *dsl.Node) (names []string) {
	for i, edges := range reader.Inputs {
		if !IsTable(edges[0]) {
			continue
		}
		for _, path := range PathsTo(edges...) {
			if path.Origin == table {
				names = append(names, path.Uses(Needs(reader, i))...)
			}
		}
	}
	return names
}

// IsWindowTable reports whether a node emits a table of windows, and has only the open windows in its state.
func IsWindowTable(n *dsl.Node) bool {
	return DropsFinalWindows(n) || Keyed(n) && n.Table != nil && Implements[operator.WindowTable](n)
}

// ChangesAt returns the table source whose raw changes arrive at an input of a keyed operator, or nil. That operator is
// a join, or the source's own `table` operator.
func ChangesAt(n *dsl.Node, input int) *dsl.Node {
	if from := n.Inputs[input][0].From; from != nil && from.Kind == dsl.Source && slices.Contains(n.TableInputs(), from) && n.Op.Changes == nil {
		return from
	}
	return n.ChangeSource(input)
}

// MayStoreRows reports whether a keyed operator is an operator.Lister. Only tables and joins are, so no other operator
// is instantiated to find out.
func MayStoreRows(n *dsl.Node) bool {
	return (n.Table != nil || len(n.Inputs) > 1) && Implements[operator.Lister](n)
}
