package dsl

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// tableSuffix ends the name of a table source's implicit operator. User names cannot contain it.
const tableSuffix = ".table"

// sourceTable inserts the implicit table operator that a table source's consumers read.
func (r *reader) sourceTable(d *draft) {
	const verb = "table"
	s, ok := r.catalog.Operators.Lookup(verb)
	if !ok {
		r.errorf(d.table.pos, "unknown-key", "table sources need the operator type %s, which is not registered", verb)
		return
	}
	own := d.table.without("history") // which the verb lacks
	d.tableOp = &draft{
		Node:    &Node{Name: d.Name + tableSuffix, Kind: Operator, Verb: verb, Pos: d.Pos, Config: r.config(s.Fields, own, d.table.pos, verb)},
		fromPos: d.table.pos, verbPos: d.table.pos, own: d.own, ownPos: d.ownPos, broken: d.broken,
	}
	d.tableKey = texts(d.tableOp.Config.Get("key").Names)
	d.tableOp.Inputs = [][]Edge{{{From: d.Node}}}
	if d.Was != "" {
		d.tableOp.Was = d.Was + tableSuffix
	}
	r.drafts = append(r.drafts, d.tableOp)
	r.byName[d.tableOp.Name] = d.tableOp
}

// inReadOrder returns the operators.PlanInput.ReadOrder of an operator.
func inReadOrder(n *Node) bool {
	hasOwnTimes := func(source *Node) bool { return source.EventTime != nil && !source.EventTime.Arrival }
	return strings.HasSuffix(n.Name, tableSuffix) || !slices.ContainsFunc(sourcesOf(n), hasOwnTimes)
}

// expire returns the `expire` of a table source, or the zero Value.
func (d *draft) expire() spec.Value {
	if d.tableOp == nil {
		return spec.Value{}
	}
	return d.tableOp.Config.Values["expire"]
}

// checkExpire rejects `expire` on the table sources whose keys cannot expire.
func (r *reader) checkExpire(d *draft) {
	switch expire := d.expire(); {
	case expire.Duration == 0:
	case d.Source.Whole:
		r.errorf(expire.Pos, "table-expire", "%s always holds the whole table, so its keys do not expire", d.Name).Hint =
			"remove their rows there"
	case d.History:
		r.errorf(expire.Pos, "table-expire", "a table that expires has no history for a join").Hint =
			"remove history, or read the source as a stream into the table operator"
	}
}

// hasWatermarks reports whether all sources of a table have event time. Reference files need none.
func hasWatermarks(table []Edge) bool {
	var sources []*Node
	for _, e := range table {
		sources = append(sources, sourcesOf(e.From)...)
	}
	sources = slices.DeleteFunc(sources, func(n *Node) bool { return n.Source.Whole })
	return len(sources) > 0 && !slices.ContainsFunc(sources, func(n *Node) bool { return n.EventTime == nil })
}

// tableEdges redirects an edge from a table source to its implicit table operator.
func (r *reader) tableEdges(e Edge) []Edge {
	if e.From == nil || r.byName[e.From.Name].tableOp == nil {
		return []Edge{e}
	}
	table := Edge{From: r.byName[e.From.Name].tableOp.Node, Port: e.Port}
	if e.Port == errorsPort {
		return []Edge{e, table}
	}
	return []Edge{table}
}

// shown returns the node's name as written in the file.
func (n *Node) shown() string {
	return strings.TrimSuffix(strings.TrimSuffix(n.Name, tableSuffix), resultsSuffix)
}

// TableInputs returns the upstream tables that a keyed operator must have seen in full. A
// gather has none, since it keeps nothing beyond an epoch, and neither has one that emits changes.
func (n *Node) TableInputs() []*Node {
	if strings.HasSuffix(n.Name, gatherSuffix) || n.Op != nil && n.Op.EmitsChanges {
		return nil
	}
	var tables []*Node
	for _, e := range slices.Concat(n.Inputs...) {
		if e.From == nil || e.Port == errorsPort || e.From.IsLate(e.Port) {
			continue
		}
		if e.From.Table != nil || n.ReadsChanges(e.From) || n.Name == e.From.Name+tableSuffix {
			tables = append(tables, e.From)
		}
	}
	return tables
}

func isTable(t *operators.Table) bool { return t != nil }

func isStream(t *operators.Table) bool { return t == nil }

// takesTables reports whether the operator accepts its table inputs, and records an error if not.
func (r *reader) takesTables(d *draft, s *operators.Spec, p *operators.Plan, tables []*operators.Table) bool {
	from := d.Inputs[slices.IndexFunc(tables, isTable)][0]
	switch {
	case !s.Tables:
		r.errorf(d.verbPos, "table-input", "%s takes only streams, but %s is a table, whose rows are retracted when they change", d.Verb, from).Hint =
			"move it upstream of the table"
	case p.Timing != nil && !slices.ContainsFunc(tables, isStream):
		time := "at"
		if from.Schema().Index(windowStart) >= 0 {
			time = windowStart
		}
		r.errorf(d.verbPos, "table-window", "%s is a table, whose rows may change after a window has closed", from).Hint =
			"group by a time in its rows, for instance aggregate: {by: {day: 'truncate(" + time + `, "1d")'}, compute: {n: count()}}`
	default:
		return true
	}
	return false
}

// outputTable returns the table that an operator emits, or nil for a stream.
func outputTable(p *operators.Plan, inputs []*operators.Table) *operators.Table {
	if p.Table != nil || p.Key != nil || !slices.ContainsFunc(inputs, isTable) {
		return p.Table
	}
	in := inputs[0]
	if p.PassesThrough || in.Key == nil {
		return in
	}
	names := map[string]string{} // input column -> output column
	if len(p.Through) > 0 {
		for _, name := range slices.Sorted(maps.Keys(p.Through[0])) {
			if from := p.Through[0][name]; names[from] == "" || name == from {
				names[from] = name
			}
		}
	}
	out := &operators.Table{Key: []string{}}
	for _, name := range in.Key {
		if names[name] == "" {
			return &operators.Table{}
		}
		out.Key = append(out.Key, names[name])
	}
	return out
}

// tableSink resolves the key and schema of a sink that receives a table. A sink that cannot
// upsert gets an extra column with the kind of change.
func (r *reader) tableSink(d *draft, s *connectors.SinkSpec, m merged) (*columnar.Schema, bool) {
	from := d.Inputs[0][0].String()
	key := m.table.Key
	if mergesTables(d.Inputs[0]) {
		r.errorf(d.fromPos, "table-key", "merged tables have no key, so the sink cannot tell which row a change replaces").Hint =
			"give their rows a key with the table operator, or aggregate them"
		return nil, false
	}
	if key == nil {
		r.errorf(d.fromPos, "table-key", "%s is a table that has lost its key, so the sink cannot tell which row a change replaces", from).Hint =
			"keep the key columns, aggregate, or give it a key with the table operator"
		return nil, false
	}
	if named := texts(d.Key); named != nil && !sameNames(named, key) {
		known := cmp.Or(strings.Join(key, ", "), "nothing (it has a single row)")
		r.errorf(d.Key[0].Pos, "table-key", "%s is keyed by %s, but the sink's key is %s", from, known, strings.Join(named, ", ")).Hint =
			"omit key, or build a table keyed by " + strings.Join(named, ", ") + " first"
		return nil, false
	}
	if d.Key == nil {
		for _, name := range key {
			d.Key = append(d.Key, spec.Value{Type: spec.String, Text: name, Pos: d.verbPos})
		}
	}
	c := r.correctionOn(d.Inputs[0])
	d.TakesCorrections = c.window != nil
	if s.Tables {
		return m.schema, true
	}
	if !c.allowsChanges(d.Node) {
		d.singleWrite = c.refusal(d)
		return m.schema, true
	}
	if m.schema.Index(connectors.ChangeColumn) >= 0 {
		r.errorf(d.fromPos, "duplicate-key", "the rows of %s have a column %s, which %s adds for tables", from, connectors.ChangeColumn, d.Verb).Hint = "rename it first"
		return nil, false
	}
	return withChange(m.schema), true
}

// mergesTables reports whether a table input has the rows of several tables, with no keyed operator behind the merge.
func mergesTables(edges []Edge) bool {
	from := edges[0].From
	return from.Table != nil && (len(edges) > 1 || from.Op.Key == nil && mergesTables(from.Inputs[0]))
}

// withChange returns s with a leading `change` column, unless it already has one.
func withChange(s *columnar.Schema) *columnar.Schema {
	change := columnar.Column{Name: connectors.ChangeColumn, Type: columnar.Type{Kind: columnar.String}}
	if with, err := columnar.NewSchema(append([]columnar.Column{change}, s.Columns...)...); err == nil {
		return with
	}
	return s
}

// ChangeSchema returns a sink's schema, with the `change` column if it receives a table, even
// if the sink does not write that column.
func (n *Node) ChangeSchema() *columnar.Schema {
	if n.Table == nil {
		return n.Schema
	}
	return withChange(n.Schema)
}

func texts(values []spec.Value) []string {
	var all []string
	for _, v := range values {
		all = append(all, v.Text)
	}
	return all
}

func sameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// needTimes sets RecordTimes on sources without event time that feed an operator needing timestamps.
func needTimes(g *Graph) {
	needs := map[*Node]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if n.Kind == Source {
			n.RecordTimes = needs[n] && n.EventTime == nil
		}
		if n.Kind != Operator {
			continue
		}
		all := n.Op.RisingTimes || n.Op.PassesTimes() && needs[n]
		for i, edges := range n.Inputs {
			for _, e := range edges {
				needs[e.From] = needs[e.From] || all || n.takesChanges(i)
			}
		}
	}
}
