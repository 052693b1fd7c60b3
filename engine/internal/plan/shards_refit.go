package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Refit describes how an input of a keyed operator converts rows that another version of the pipeline has sent to it
// through the exchange topic, with other columns.
type Refit struct {
	Sent *columnar.Schema
	// From has the index in Sent of each of the input's columns, or -1.
	From []int
	// Missing lists the columns that are needed and were not sent. They are computed from the rows' records along
	// Path, which leads from the source to the input.
	Missing []int
	Path    []dsl.Edge
}

// Travels reports whether a column of an input is sent through the exchange to a keyed operator.
func Travels(n *dsl.Node, input int, column string) bool {
	return n.Op.ByCommit || n.Needs == nil || n.Needs[input] == nil ||
		slices.Contains(n.Needs[input], column) || slices.Contains(n.Op.Key[input], column)
}

// RefitOf returns how an input converts rows that were sent with the given columns. The Refit is nil if the rows need no
// conversion, and ok is false if they cannot be converted.
func (p *Plan) RefitOf(in Input, sent []layout.Column) (_ *Refit, ok bool) {
	n := in.Node
	r := &Refit{Sent: &columnar.Schema{}}
	for _, c := range sent {
		t, err := columnar.ParseType(c.Type)
		if err != nil && c.Type != "" {
			return nil, false
		}
		r.Sent.Columns = append(r.Sent.Columns, columnar.Column{Name: c.Name, Type: t})
	}
	columns := n.Inputs[in.Index][0].Schema().Columns
	same := len(columns) == len(sent)
	for i, c := range columns {
		if !Travels(n, in.Index, c.Name) {
			r.From = append(r.From, -1)
			same = same && sent[i].Type == ""
			continue
		}
		from := slices.IndexFunc(r.Sent.Columns, func(was columnar.Column) bool {
			return was.Name == c.Name && was.Type.SameValues(c.Type) && (c.Type.Nullable || !was.Type.Nullable)
		})
		if from < 0 && slices.Contains(n.Op.Key[in.Index], c.Name) {
			return nil, false
		}
		if from < 0 {
			r.Missing = append(r.Missing, i)
		}
		r.From = append(r.From, from)
		same = same && from == i
	}
	switch {
	case same:
		return nil, true
	case n.Op.ByCommit:
		return nil, false
	case slices.ContainsFunc(p.Stages, func(f *Fragment) bool { return slices.Contains(f.Keyed, n) }):
		return nil, false // a keyed operator still sends while it drains, and its rows would look like the earlier version's
	case r.Missing == nil:
		return r, true
	}
	r.Path = p.pathFromTopic(n.Inputs[in.Index])
	return r, r.Path != nil && n.Op.Positions
}

// pathFromTopic returns the only path from a stream's source topic to an input. It returns nil unless the path turns
// each record into at most one row, and always into the same row.
func (p *Plan) pathFromTopic(input []dsl.Edge) (path []dsl.Edge) {
	for len(input) == 1 && !CarriesRejected(input[0]) {
		path = slices.Insert(path, 0, input[0])
		switch n := input[0].From; {
		case n.Kind == dsl.Source && p.SourceTopics(n) != "" && !HasIntake(n) && p.TableKey(n) == nil && !AddsTimeColumn(n):
			return path
		case len(n.Inputs) != 1 || !n.Op.InPlace || n.Op.Calls > 0 || n.Op.Class != operators.Exact:
			return nil
		default:
			input = n.Inputs[0]
		}
	}
	return nil
}
