package outputs

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// Loss says that the results of an operator lack rows, and so do those of every sink behind it.
type Loss struct {
	Operator string   `json:"operator"`
	Columns  []string `json:"columns,omitempty"` // of the operator, that lack rows; nil for all
	Cause    string   `json:"cause"`
	// Since is the event time, in microseconds, from which it counts all rows; nil if that is unknown.
	Since *int64 `json:"since,omitempty"`
	// Unread is set if Operator names a source that has gone without some records. It has the others from before Since.
	Unread bool `json:"unread,omitzero"`
	// Topics names the topics whose rows are lacking, if the rows of other topics from before Since are counted.
	Topics string `json:"topics,omitempty"`
}

// TopicsText says which rows a loss with Topics lacks.
func (l Loss) TopicsText() string { return "some rows of " + l.Topics + l.before() }

// UnreadText describes a loss that is Unread.
func (l Loss) UnreadText() string {
	return "source " + l.Operator + " lacks some rows" + l.before() + ", because " + l.Cause
}

func (l Loss) before() string {
	if l.Since == nil {
		return ""
	}
	return " from before " + time.UnixMicro(*l.Since).UTC().Format(time.RFC3339)
}

// Losses holds the losses that each sink inherits, by its name.
type Losses map[string][]Loss

// SinkLoss is a Loss as it concerns one sink.
type SinkLoss struct {
	Loss
	// Ends is set if the rows whose Time is Since or later are complete. Behind a total, even new rows are not.
	Ends bool `json:"ends,omitzero"`
	// OnlyColumns is set if the sink has Columns under those names, and no other of its columns depends on them.
	OnlyColumns bool `json:"only_columns,omitzero"`
}

// History is what the last epoch knows of the sinks, and a running pipeline can change.
type History struct {
	Losses    Losses
	Refreshes Refreshes
}

// WithHistory returns the record of a pipeline with a History.
func WithHistory(record []byte, g *dsl.Graph, h History) []byte {
	o, err := decode("", record)
	if err != nil || len(h.Losses)+len(h.Refreshes) == 0 {
		return record
	}
	for i := range o.Sinks {
		s := &o.Sinks[i]
		for _, l := range h.Losses[s.Name] {
			s.Losses = append(s.Losses, SinkLoss{l.reworded(g), l.Since != nil && s.outgrows(g, l.Operator), s.hasColumnsOf(g, l)})
		}
		if m, refreshed := h.Refreshes[s.Topic]; refreshed && s.Table {
			s.Refreshed = &m
		}
	}
	value, _ := o.Encode() // without a record, queries say that they cannot find the sinks
	return value
}

// reworded returns the loss with the SQL of its columns, if a query has generated them.
func (l Loss) reworded(g *dsl.Graph) Loss {
	if at := slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.PartOf != "" && n.Name == l.Operator }); at >= 0 {
		part := g.Nodes[at]
		l.Operator, l.Columns = part.PartOf, slices.Clone(l.Columns)
		for i, name := range l.Columns {
			if text := part.Reword(name); !hasControls(text) {
				l.Columns[i] = text
			}
		}
	}
	return l
}

// hasColumnsOf reports whether a loss concerns only some columns of the operator that the sink reads directly.
func (s *Sink) hasColumnsOf(g *dsl.Graph, l Loss) bool {
	var origin, from *dsl.Node
	for _, n := range g.Nodes {
		if n.Kind == dsl.Operator && n.Name == l.Operator {
			origin = n
		}
		if n.Kind == dsl.Sink && n.Name == s.Name && len(n.Inputs[0]) == 1 {
			from = n.Inputs[0][0].From
		}
	}
	if from == nil || from.Kind != dsl.Operator || from.Op.Key == nil || from.Op.Regroups || len(l.Columns) == 0 {
		return false
	}
	direct := origin == from || origin == nil && l.Operator == s.Name
	return direct && !slices.ContainsFunc(l.Columns, func(name string) bool { return from.Schema.Find(name) == nil })
}

// outgrows reports whether the sink's rows from some Time on are complete if those of a component are.
func (s *Sink) outgrows(g *dsl.Graph, component string) bool {
	lacks, lasts := map[*dsl.Node]bool{}, map[*dsl.Node]bool{}
	for _, n := range g.Nodes {
		origin := n.Kind != dsl.Sink && n.Name == component
		for _, e := range slices.Concat(n.Inputs...) {
			lacks[n], lasts[n] = lacks[n] || lacks[e.From], lasts[n] || lasts[e.From]
		}
		lacks[n] = lacks[n] || origin
		if n.Kind == dsl.Sink && n.Name == s.Name {
			return !lasts[n] && !s.Guessed && s.Time != n.Dating.End && (!s.Table || slices.Contains(s.Key, s.Time))
		}
		if lacks[n] && n.Kind == dsl.Operator && accumulates(n, origin) {
			lasts[n] = true
		}
	}
	return false
}

// accumulates reports whether an operator's results can depend on rows of any earlier time. A stream that is joined
// with a table does so only through the table, whose losses then have no Since, or through the join's own state.
func accumulates(n *dsl.Node, ownState bool) bool {
	switch op := n.Op; {
	case op.Key == nil || op.Regroups || slices.Contains(n.Dating.Windows, n):
		return false
	case n.Table == nil && n.TableInputs() != nil:
		return ownState
	case n.Table == nil:
		return op.Timing == nil || op.Timing.Reach == 0
	}
	return !slices.ContainsFunc(n.Table.Key, func(name string) bool {
		kind := n.Schema.Columns[n.Schema.Index(name)].Type.Kind
		return kind == columnar.Timestamp || kind == columnar.Date
	})
}
