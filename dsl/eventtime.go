package dsl

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// eventTime reads `event_time`; checkEventTime validates it once the schema is known.
func (r *reader) eventTime(c spec.Config, pos spec.Pos) *EventTime {
	if c.Get("arrival").Bool {
		return r.arrivalTime(c, pos)
	}
	et := &EventTime{
		Pos:        pos,
		OutOfOrder: c.Get("out_of_order").Duration,
		Idle:       c.Get("idle").Duration,
		Waits:      c.Get("on_silence").Text == "wait",
		MaxAhead:   c.Get("max_ahead").Duration,
	}
	et.SilenceStated = c.Get("on_silence").Set
	et.DatedAhead = c.Get("max_ahead").Set && et.MaxAhead == 0
	field, expr := c.Get("field"), c.Get("expr")
	switch {
	case expr.Set:
		et.Pos, et.Expr = expr.Pos, expr
		et.Column = field.Text
	case field.Set:
		et.Pos, et.Field = field.Pos, field.Text
	default:
		r.errorf(pos, "missing-key", "event_time needs field, expr or arrival").Hint =
			"name the timestamp column: event_time: at; " + hints.Arrival
		return nil
	}
	if v := c.Get("on_silence"); v.Set && !et.Waits && et.Idle == 0 {
		r.errorf(v.Pos, "event-time", "on_silence: advance applies once all partitions are idle, but idle is never").Hint = "give idle a duration, or remove on_silence"
	}
	et.Stated = c.Get("out_of_order").Set
	et.IdleStated = c.Get("idle").Set
	et.Closes = et.Stated || et.IdleStated || c.Get("on_silence").Set
	et.hasOptions = et.Closes || c.Get("max_ahead").Set
	return et
}

// arrivalTime reads an `event_time` that sets arrival.
func (r *reader) arrivalTime(c spec.Config, pos spec.Pos) *EventTime {
	for _, f := range eventTimeFields {
		if v := c.Get(f.Name); v.Set && f.Name != "arrival" && f.Name != "field" {
			r.errorf(v.Pos, "event-time", "%s does not apply to the time of arrival, which the clock gives", f.Name).Hint = "remove it, or remove arrival"
		}
	}
	return &EventTime{Pos: pos, Arrival: true, Closes: true, Column: c.Get("field").Text}
}

// markArrivalTimes sets Node.StampedBy, and the class Arrival on operators whose results depend on when rows were read.
func markArrivalTimes(g *Graph) {
	fed := map[*Node]bool{}
	for _, n := range g.Nodes {
		fed[n] = n.EventTime != nil && n.EventTime.Arrival ||
			slices.ContainsFunc(slices.Concat(n.Inputs...), func(e Edge) bool { return fed[e.From] && e.From.HasEventTime })
		if (n.Kind == Sink || isKeyed(n)) && slices.ContainsFunc(g.Nodes, stampsArrival) {
			n.StampedBy = stampingSources(g, n)
		}
		if op := n.Op; isKeyed(n) && (n.StampedBy != nil || fed[n] && (op.Timing != nil || op.RisingTimes || op.Positions || op.Expires)) {
			op.Class = operators.Arrival
		}
	}
}

// stampsArrival reports whether a node is a source with a column for the time of arrival.
func stampsArrival(n *Node) bool {
	return n.EventTime != nil && n.EventTime.Arrival && n.EventTime.Column != ""
}

// stampingSources returns Node.StampedBy. It walks upstream like prune, but from one node.
func stampingSources(g *Graph, from *Node) (names []string) {
	wanted := map[*Node]map[string]bool{from: setOf(from.Schema.Names())}
	for _, n := range slices.Backward(g.Nodes) {
		if wanted[n] == nil {
			continue
		}
		if stampsArrival(n) && wanted[n][n.EventTime.Column] {
			names = append(names, n.Name)
		}
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if !isErrors(e) {
					more := reads(n, i, e.Schema(), wanted[n], wanted[n])
					maps.Copy(more, wanted[e.From])
					wanted[e.From] = more
				}
			}
		}
	}
	return names
}

// addTimeColumn adds EventTime.Column to a source's schema.
func (r *reader) addTimeColumn(d *draft) {
	et := d.EventTime
	if d.Schema.Index(et.Column) >= 0 || isObject(d.Schema, et.Column) {
		r.errorf(et.Pos, "duplicate-key", "%s already has a column %q, but beside arrival or expr, field names a new one", d.Name, et.Column).Hint =
			"choose another name; or, if that column holds the event time, remove arrival or expr"
		return
	}
	column := columnar.Member(columnar.Type{Kind: columnar.Timestamp, Unit: columnar.Microsecond}, d.Schema.Place(et.Column)...)
	schema, err := columnar.NewSchema(append(slices.Clone(d.Schema.Columns), column)...)
	if err != nil {
		r.errorf(et.Pos, "duplicate-key", "event_time: %s", err).Hint = "choose another name for field"
		return
	}
	d.Schema = schema
}

// checkEventTime resolves a source's event-time column or compiles its expression.
func (r *reader) checkEventTime(d *draft) {
	et := d.EventTime
	if et.Arrival {
		return
	}
	if et.Field == "" {
		p, err := expr.Compile(et.Expr.Text, d.Schema, expr.Options{Deterministic: true, Want: columnar.Timestamp, Zone: et.Expr.Zone})
		if err != nil {
			r.reportExprError(et.Expr, err)
			return
		}
		et.Program = p
		return
	}
	i := d.Schema.Index(et.Field)
	if i < 0 {
		r.errorf(et.Pos, "unknown-column", "%s has no column %q", d.Name, et.Field).Hint = spec.DidYouMean(et.Field, d.Schema.Names())
		return
	}
	if c := d.Schema.Columns[i]; c.Type.Kind != columnar.Timestamp {
		e := r.errorf(et.Pos, "type", "event time must be a timestamp, but column %s is %s", c.Name, c.Type)
		switch c.Type.Kind {
		case columnar.Int64:
			e.Hint = "declare it as timestamp(ms), or timestamp(s), (us), (ns)"
		case columnar.Date:
			e.Hint = "for its midnight in the pipeline's zone, write event_time: {expr: timestamp(" + c.Name + ")}"
		default:
			e.Hint = "declare it as a timestamp, or give an expression: event_time: {expr: ...}"
		}
	}
}

// sourcesOf returns the sources upstream of a node.
func sourcesOf(n *Node) (sources []*Node) {
	seen := map[*Node]bool{nil: true}
	for todo := []*Node{n}; len(todo) > 0; todo = todo[1:] {
		if todo[0].Kind == Source {
			sources = append(sources, todo[0])
		}
		for _, e := range slices.Concat(todo[0].Inputs...) {
			if !seen[e.From] {
				seen[e.From], todo = true, append(todo, e.From)
			}
		}
	}
	return sources
}
