package dsl

import (
	"cmp"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

// The sinks of a graph from ParseUpTo. They are for engine.Once, which opens none.
const (
	RowsSink   = "rows"
	ErrorsSink = "errors"
)

// UpTo selects a part of a pipeline, and continues it.
type UpTo struct {
	// From names a source, an operator or a side output.
	From string
	// SQL, if set, is added to the file as the operator From. The file then needs no sources.
	SQL *sql.Prompt
	// Source is called for each source of the part before it is planned, and can change its configuration.
	Source func(*Node) error
	// Then returns the operators that follow, one after the other, with their Name, Verb, Config and Op.
	// table is nil for a stream. With SQL it is first called for each input of the query, which reads the last of them.
	Then func(from Edge, table *operators.Table, eventTime bool) ([]*Node, error)
	// StateMemory, unless 0, replaces the default of options.state_memory.
	StateMemory int64
}

// ParseUpTo is Parse for the components that lead to u.From. It ignores the file's sinks, charts and tests, and the
// variables in them, unless a source has a pattern of topics. The graph ends in RowsSink, and failed rows go to ErrorsSink unless their policy is to drop them.
// Late rows are only counted, since they stay in the input. Errors of u's functions are returned as they are.
func ParseUpTo(name string, text []byte, catalog Catalog, u UpTo) (*Graph, error) {
	catalog = catalog.orDefault() // so that the whole file has the same used files
	whole := catalog
	catalog.part = &pipelinePart{UpTo: u}
	g, err := parse(name, text, catalog, variant{})
	if err = cmp.Or(catalog.part.err, err); err != nil {
		return nil, err
	}
	if catalog.part.hadSinks {
		if err := excludeIgnoredTopics(g, func() (*Graph, error) { return Parse(name, text, whole) }); err != nil {
			return nil, err
		}
	}
	for _, n := range g.Nodes {
		if n.Kind != Sink && n.OnError.Action != Drop {
			n.OnError = Policy{Action: Route}
		}
		n.OnLate = DropLate
	}
	return g, nil
}

// pipelinePart is the state of one ParseUpTo.
type pipelinePart struct {
	UpTo
	edge     Edge
	hadSinks bool
	err      error
}

// replaceSinks gives the keys of a pipeline ErrorsSink in place of its sinks, charts and tests.
func replaceSinks(top []pair, in *scope) []pair {
	var own yaml.Node
	_ = yaml.Unmarshal([]byte("sinks: {"+ErrorsSink+": {from: errors, stdout: {}}}"), &own) // it is valid
	kept := slices.DeleteFunc(top, func(p pair) bool { return slices.Contains([]string{"sinks", "charts", "tests"}, p.name()) })
	return append(placed{own.Content[0], in}.pairs(), kept...)
}

// keepPart removes the nodes that do not lead to the part's end. They must be in order.
func (r *reader) keepPart(p *pipelinePart) {
	if p == nil || r.count > 0 {
		return
	}
	e, ok := r.edge(&draft{Node: &Node{Kind: Operator}}, reference{p.From, spec.Pos{File: r.name}})
	if !ok {
		return
	}
	p.edge = r.tableEdges(e)[0]
	r.keepLeadingTo(p.edge.From)
	for _, d := range slices.Backward(r.drafts) {
		if d.Kind == Source {
			p.err = cmp.Or(p.err, p.Source(d.Node))
		}
	}
}

// keepLeadingTo removes the sources and operators whose rows do not reach end.
func (r *reader) keepLeadingTo(end *Node) {
	needed := leadingTo(end, r.drafts)
	r.drafts = slices.DeleteFunc(r.drafts, func(d *draft) bool { return d.Kind != Sink && !needed[d.Node] })
}

// leadingTo returns end, and those of the sorted drafts whose rows reach it.
func leadingTo(end *Node, drafts []*draft) map[*Node]bool {
	needed := map[*Node]bool{end: true}
	for _, d := range slices.Backward(drafts) {
		for _, e := range slices.Concat(d.Inputs...) {
			needed[e.From] = needed[e.From] || needed[d.Node]
		}
	}
	return needed
}

// continuePart appends the caller's operators and RowsSink to the planned nodes.
func (r *reader) continuePart(p *pipelinePart) {
	if p == nil || r.count > 0 || p.err != nil {
		return
	}
	sink := &draft{Node: &Node{Name: RowsSink, Kind: Sink, Sink: &connectors.SinkPlan{}}, fromPos: spec.Pos{File: r.name}}
	edges := r.partEdges(p.edge, sink.fromPos)
	if edges == nil {
		return
	}
	p.edge = edges[0]
	r.keepLeadingTo(p.edge.From)
	steps, last, ok := r.then(p.edge, sink.fromPos)
	if !ok {
		return
	}
	r.drafts = append(r.drafts, steps...)
	rows, _ := r.arriving(sink, last)
	sink.Inputs = [][]Edge{{last}}
	sink.Schema = rows.schema
	sink.Table = rows.table
	sink.HasEventTime = rows.eventTime
	if rows.table != nil {
		for _, name := range rows.table.Key {
			sink.Key = append(sink.Key, spec.Value{Text: name})
		}
	}
	r.drafts = append(r.drafts, sink)
}

// then returns the caller's operators behind an edge, and the edge that leaves the last.
func (r *reader) then(from Edge, at spec.Pos) (steps []*draft, last Edge, ok bool) {
	p, reader := r.catalog.part, &draft{fromPos: at}
	rows, ok := r.arriving(reader, from)
	if !ok {
		return nil, from, false
	}
	nodes, err := p.Then(from, rows.table, rows.eventTime)
	if err != nil {
		p.err = cmp.Or(p.err, err)
		r.errorf(at, "plan", "%v", err)
		return nil, from, false
	}
	for _, n := range nodes {
		d := r.stage(&draft{Node: n, own: &Policy{Action: Route}}, "", n.Op, []Edge{from}, rows)
		d.Config = n.Config
		d.Schema = cmp.Or(n.Op.After, n.Op).Output
		d.HasEventTime = rows.eventTime && n.Op.KeepsEventTime
		steps, from = append(steps, d), Edge{From: d.Node}
		rows, _ = r.arriving(reader, from)
	}
	return steps, from, true
}
