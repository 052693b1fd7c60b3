package ask

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/skipping"
	"github.com/millrace/millrace/operators"
)

// A dropTest reports whether filters would drop all rows of a group, and none would fail before that.
type dropTest func(skipping.Ranges) bool

// decider returns the skipping.Decider of a source, or nil if it must read everything. A row that a filter drops
// can still advance a watermark, replace a row of a table, or fail for its time or its record.
func (r *run) decider(source string) skipping.Decider {
	i := slices.IndexFunc(r.graph.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source && n.Name == source })
	if i < 0 {
		return nil
	}
	n := r.graph.Nodes[i]
	if r.readsAll || n.Verb == "topic" || n.EventTime != nil || n.RecordTimes || n.Table != nil || n.Record != nil || n.OnError.Action == dsl.Drop {
		return nil
	}
	dropped := droppedAfter(r.graph, n)
	if dropped == nil {
		return nil
	}
	return func(rows int64, ranges skipping.Ranges) bool {
		if !dropped(ranges) {
			return false
		}
		r.unread.Add(rows)
		return true
	}
}

// droppedAfter returns the test for the rows that leave a node, or nil if one of its readers needs them all.
func droppedAfter(g *dsl.Graph, from *dsl.Node) dropTest {
	var tests []dropTest
	for _, n := range g.Nodes {
		if !slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return e.From == from }) {
			continue
		}
		test := droppedFrom(g, n)
		if test == nil {
			return nil
		}
		tests = append(tests, test)
	}
	return func(ranges skipping.Ranges) bool {
		return !slices.ContainsFunc(tests, func(dropped dropTest) bool { return !dropped(ranges) })
	}
}

// droppedFrom is droppedAfter for the rows that enter a node.
func droppedFrom(g *dsl.Graph, n *dsl.Node) dropTest {
	if !takesRowsSingly(n) {
		return nil
	}
	later := droppedAfter(g, n)
	op, err := n.Op.New()
	filter, filters := op.(skipping.Filter)
	switch {
	case err != nil: // the run reports it
		return nil
	case filters:
		return func(ranges skipping.Ranges) bool {
			mayPass, mayFail := filter.Foresee(ranges)
			return !mayFail && (!mayPass || later != nil && later(ranges))
		}
	case later == nil || n.Op.MayFail:
		return nil
	case n.Op.PassesThrough:
		return later
	case len(n.Op.Through) == 0:
		return nil
	}
	return func(ranges skipping.Ranges) bool { return later(renamed(ranges, n.Op.Through[0])) }
}

// takesRowsSingly reports whether a node treats a row alike, whichever others it gets. The policy drop does not, since it
// can limit the share of rows that fail.
func takesRowsSingly(n *dsl.Node) bool {
	keepsKind := n.Table == nil || len(n.Inputs) > 0 && n.Inputs[0][0].From.Table != nil
	return n.Kind == dsl.Operator && len(n.Inputs) == 1 && keepsKind && n.OnError.Action != dsl.Drop &&
		n.Op.Key == nil && n.Op.InPlace && n.Op.Class == operators.Exact
}

// renamed returns the ranges behind a projection. Those of computed columns are unknown.
func renamed(ranges skipping.Ranges, through map[string]string) skipping.Ranges {
	return func(column string) (low, high int64, nulls, known bool) {
		if name, ok := through[column]; ok {
			return ranges(name)
		}
		return 0, 0, false, false
	}
}
