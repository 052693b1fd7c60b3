package dsl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// plan calls the verb's Plan with the input schemas. It skips a node with an invalid input.
func (r *reader) plan(d *draft) {
	fromBroken := func(e Edge) bool { return e.From != nil && r.byName[e.From.Name].broken }
	if d.Kind != Source && len(d.Inputs) == 0 || slices.ContainsFunc(slices.Concat(d.Inputs...), fromBroken) {
		d.broken = true
		return
	}
	before, shown := r.count, len(r.errs)
	if d.query != nil {
		r.lower(d)
	} else if r.connectParts(d) {
		r.planVerb(d)
	}
	if d.broken = r.count != before; d.broken {
		r.suggestBound(d, r.errs[shown:])
	}
}

func (r *reader) planVerb(d *draft) {
	before := r.count
	switch d.Kind {
	case Source:
		r.planSource(d)
	case Operator:
		r.planOperator(d)
	case Sink:
		r.planSink(d)
	}
	if r.count == before && d.Kind != Sink && d.Schema != nil {
		d.time = r.exactTimeOf(d.Node)
		d.classes = r.classesOf(d.Node)
	}
}

func (r *reader) planSource(d *draft) {
	s, _ := r.catalog.Connectors.Source(d.Verb)
	in := connectors.SourceInput{Name: d.Name, Config: d.Config, Format: d.Format, Schema: d.schema, Table: d.table != nil, Key: d.tableKey, History: d.History}
	p, err := s.Plan(in)
	if r.needsNoSchema(d, err) {
		d.Format = connectors.Format{Name: "bytes", Default: true}
		in.Format = d.Format
		p, err = s.Plan(in)
	}
	if err == nil && (p == nil || p.Schema == nil || p.New == nil) {
		err = fmt.Errorf("the connector %s returned no plan", d.Verb)
	}
	if err != nil {
		r.reportPlanError(d, err)
		return
	}
	d.Source, d.Schema = p, p.Schema
	d.Ports = map[string]*columnar.Schema{errorsPort: ErrorSchema}
	if d.hasManyTables() {
		r.checkManyTables(d)
		return
	}
	if d.tableOf != nil {
		r.checkInherited(d)
	}
	r.checkSingleSource(d)
	r.checkExpire(d)
	if d.record.Set {
		r.record(d)
	}
	if d.EventTime != nil {
		r.checkEventTime(d)
		r.checkStampedTopics(d)
		d.HasEventTime = true
		if d.EventTime.Column != "" {
			r.addTimeColumn(d)
		}
	}
}

func (r *reader) planOperator(d *draft) {
	s, _ := r.catalog.Operators.Lookup(d.Verb)
	if strings.HasSuffix(d.Name, gatherSuffix) {
		s = operator.Gather
	}
	in := operators.PlanInput{Name: d.Name, Config: r.withUndeclared(r.variant.configOf(d.Node)), ByCommit: r.byCommit(d), ReadOrder: inReadOrder(d.Node)}
	var timed, untimed, undecided bool // stream inputs only
	for i, edges := range d.Inputs {
		m, ok := r.merge(d, i, edges)
		if !ok {
			return
		}
		in.Inputs = append(in.Inputs, m.schema)
		in.EventTime = append(in.EventTime, m.eventTime)
		in.Tables = append(in.Tables, m.table)
		in.Watermarks = append(in.Watermarks, m.table != nil && hasWatermarks(edges))
		r.describeChanges(&in, edges)
		d.late = d.late || m.late
		if m.table == nil {
			timed, untimed = timed || m.eventTime, untimed || !m.eventTime
			undecided = undecided || !m.decided
		}
	}
	unordered := r.unorderedSources(slices.Concat(d.Inputs...))
	in.AnyOrder = unordered != nil
	p, err := s.Plan(in)
	if err == nil && (p == nil || p.Output == nil || p.New == nil) {
		err = fmt.Errorf("the operator %s returned no plan", d.Verb)
	}
	if err == nil {
		err = checkStages(s, p)
	}
	if err == nil {
		in.Inputs = slices.Clone(in.Inputs) // the plan may have kept them
		for input, stage := range stagesBefore(p) {
			in.Inputs[input] = stage.Output
		}
	}
	if err == nil && p.Combine != nil && !canCombine(p, in) {
		err = fmt.Errorf("the operator %s has Plan.Combine, which needs one keyed input, New, and Partials that begin with the key", d.Verb)
	}
	if err != nil {
		r.reportPlanError(d, err)
		return
	}
	d.Op, d.inputTables = p, in.Tables
	d.Schema = p.Output
	p.Class = derivedClass(p)
	if p.After != nil {
		d.Schema = p.After.Output // until insertStages
	}
	r.markTargets(targetsOf(d.Config), in.Inputs, d.Schema)
	if d.part == nil {
		r.checkTargets(targetsOf(d.Config), in.Inputs, d.Schema)
	}
	if slices.ContainsFunc(in.Tables, isTable) && !r.takesTables(d, s, p, in.Tables) {
		return
	}
	d.Table = outputTable(p, in.Tables)
	d.correction = r.correctionOf(d, unordered)
	d.HasEventTime = p.KeepsEventTime && (timed || p.EmitsChanges) && !untimed
	d.DecidesLate = p.Timing != nil && undecided
	d.decided = p.Timing != nil || !undecided
	r.ports(d, s.Inputs, in)
	r.checkSilence(d)
	switch {
	case p.Timing != nil && untimed:
		r.errorf(d.verbPos, "event-time", "%s needs event time, but its input has none", d.Verb).Hint = eventTimeHint(d.Node)
	case p.Timing != nil && d.late:
		r.errorf(d.fromPos, "late-again", "late rows cannot be windowed: their windows are closed").Hint =
			"raise lateness, or write them to a topic and window that in a separate pipeline"
	default:
		r.checkBound(d, unordered)
	}
}

// eventTimeHint says how to give event time to the streams that a node reads.
func eventTimeHint(n *Node) string {
	for _, e := range slices.Concat(n.Inputs...) {
		switch from := e.From; {
		case isErrors(e) || from.Kind != Operator || from.HasEventTime || from.Table != nil:
		case from.Verb == "join" && !from.Op.KeepsEventTime:
			return "the pairs of a regular join have none; give " + from.Name + " within instead of regular, or group by a time in its rows"
		default:
			return eventTimeHint(from)
		}
	}
	return hints.EventTime
}

// canCombine reports whether a plan's Combine is complete.
func canCombine(p *operators.Plan, in operators.PlanInput) bool {
	c := p.Combine
	if len(p.Key) != 1 || len(in.Inputs) != 1 || c.New == nil || c.Partials == nil || len(c.Partials.Columns) < len(p.Key[0]) {
		return false
	}
	return slices.EqualFunc(p.Key[0], c.Partials.Columns[:len(p.Key[0])], func(name string, partial columnar.Column) bool {
		at := in.Inputs[0].Index(name)
		return at >= 0 && partial.Type.SameValues(in.Inputs[0].Columns[at].Type)
	})
}

// ports sets the schemas of an operator's side outputs. Late rows keep their input schema, so
// inputs with different schemas share no late port. A table joined with a stream has none.
func (r *reader) ports(d *draft, names []string, in operators.PlanInput) {
	d.Ports = map[string]*columnar.Schema{errorsPort: ErrorSchema}
	d.LatePorts = make([][]string, len(in.Inputs))
	table := func(i int) bool { return in.Tables[i] != nil && slices.ContainsFunc(in.Tables, isStream) }
	alike, first := true, (*columnar.Schema)(nil)
	for i, schema := range in.Inputs {
		if !table(i) {
			alike, first = alike && (first == nil || schema.Equal(first)), schema
		}
	}
	for i, schema := range in.Inputs {
		if table(i) {
			continue
		}
		if alike {
			d.LatePorts[i] = []string{latePort}
		}
		if len(names) > 0 && d.Op.Ports[names[i]+"_"+latePort] == nil {
			d.LatePorts[i] = append(d.LatePorts[i], names[i]+"_"+latePort)
		}
		for _, port := range d.LatePorts[i] {
			d.Ports[port] = schema
		}
	}
	for name, schema := range d.Op.Ports {
		if name == latePort || name == errorsPort {
			r.errorf(d.verbPos, "name", "the operator %s declares the side output %s, which every operator has", d.Verb, name)
			continue
		}
		d.Ports[name] = schema
	}
}

func (r *reader) planSink(d *draft) {
	m, ok := r.merge(d, 0, d.Inputs[0])
	if !ok || d.forwards() && !r.checkForwarding(d) {
		return
	}
	for _, key := range d.Key {
		if m.schema.Index(key.Text) < 0 {
			r.errorf(key.Pos, "unknown-column", "the rows of %s have no column %q", d.Name, key.Text).Hint = spec.DidYouMean(key.Text, m.schema.Names())
			ok = false
		}
	}
	if !ok || !r.checkUndeclaredSink(d, m.schema) {
		return
	}
	s, _ := r.catalog.Connectors.Sink(d.Verb)
	if m.table != nil {
		if m.schema, ok = r.tableSink(d, s, m); !ok {
			return
		}
	}
	p, err := s.Plan(connectors.SinkInput{Name: d.Name, Config: d.Config, Format: d.Format, Schema: m.schema, Key: d.Key, Table: m.table != nil, Groups: groups(d.Inputs[0])})
	if err == nil && (p == nil || p.Log == nil && p.Staged == nil && p.AfterCommit == nil && p.Outbox == nil) {
		err = fmt.Errorf("the connector %s returned no plan", d.Verb)
	}
	if err != nil {
		r.reportPlanError(d, err)
		return
	}
	if p.AfterCommit != nil && p.Guarantee == connectors.ExactlyOnce { // the zero value, which it cannot keep
		p.Guarantee = connectors.AtMostOnce
	}
	d.Sink = p
	d.Schema = m.schema
	d.HasEventTime = m.eventTime
	d.Table = m.table
	r.checkCopySink(d)
}

// derivedClass returns an operator's class. Exact is the zero value, so it may have been left out:
// a keyed operator that does not use event time sees rows in the order of their arrival.
func derivedClass(p *operators.Plan) operators.Class {
	if p.Class == operators.Exact && !p.SetClass && p.Key != nil && p.Timing == nil {
		return operators.Arrival
	}
	return p.Class
}

// reportPlanError records the errors of a verb's Plan. Those without a position get the verb's.
func (r *reader) reportPlanError(d *draft, err error) {
	var many spec.Errors
	var one *spec.Error
	switch {
	case errors.As(err, &many):
		for _, e := range many {
			r.reportAtVerb(d, e)
		}
	case errors.As(err, &one):
		r.reportAtVerb(d, one)
	default:
		r.errorf(d.verbPos, "plan", "%s: %s", d.Name, err)
	}
}

func (r *reader) reportAtVerb(d *draft, e *spec.Error) {
	if e.Pos.Line == 0 {
		at := *e
		at.Pos, e = d.verbPos, &at
	}
	r.report(e)
}

// reportExprError records an error at its position inside an expression.
func (r *reader) reportExprError(v spec.Value, err error) {
	e, ok := errors.AsType[*expr.Error](err)
	if !ok {
		r.errorf(v.Pos, "expression", "%s", err)
		return
	}
	r.report(&spec.Error{Pos: v.At(e.From), Msg: e.Msg, Hint: e.Hint, Rule: e.Rule})
}

// groups returns the grouping columns of the last keyed operator before an input, by the names that
// they have there. It returns nil if there is no such operator, or if one of the columns is gone.
func groups(input []Edge) []string {
	if len(input) != 1 {
		return nil
	}
	n, port := input[0].From, input[0].Port
	if n == nil || n.Kind != Operator || port == errorsPort || n.IsLate(port) {
		return nil
	}
	if n.Op.Key == nil {
		return outputTable(n.Op, []*operators.Table{{Key: groups(n.Inputs[0])}}).Key
	}
	if len(n.Op.Key) == 0 || slices.ContainsFunc(n.Op.Key[0], func(name string) bool { return n.Schema.Index(name) < 0 }) {
		return nil
	}
	return n.Op.Key[0]
}
