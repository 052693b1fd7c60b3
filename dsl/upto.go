package dsl

import (
	"cmp"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/connectors"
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
	// Source is called for each source of the part before it is planned, and can change its configuration.
	Source func(*Node) error
	// Then returns the operators that follow, one after the other, with their Name, Verb, Config and Op.
	// table is nil for a stream.
	Then func(from Edge, table *operators.Table, eventTime bool) ([]*Node, error)
}

// ParseUpTo is Parse for the components that lead to u.From. It ignores the file's sinks, charts and tests, and the
// variables in them. The graph ends in RowsSink, and failed rows go to ErrorsSink unless their policy is to drop them.
// Errors of u's functions are returned as they are.
func ParseUpTo(name string, text []byte, catalog Catalog, u UpTo) (*Graph, error) {
	catalog.part = &pipelinePart{UpTo: u}
	g, err := parseWithFallback(name, text, catalog, Legacy{})
	if err = cmp.Or(catalog.part.err, err); err != nil {
		return nil, err
	}
	for _, n := range g.Nodes {
		if n.Kind != Sink && n.OnError.Action != Drop {
			n.OnError = Policy{Action: Route}
		}
	}
	return g, nil
}

// pipelinePart is the state of one ParseUpTo.
type pipelinePart struct {
	UpTo
	edge Edge
	err  error
}

// replaceSinks gives a document ErrorsSink in place of its sinks, charts and tests.
func replaceSinks(top *yaml.Node) {
	if top.Kind != yaml.MappingNode {
		return
	}
	var own yaml.Node
	_ = yaml.Unmarshal([]byte("sinks: {"+ErrorsSink+": {from: errors, stdout: {}}}"), &own) // it is valid
	kept := own.Content[0].Content
	for pair := range slices.Chunk(top.Content, 2) {
		if !slices.Contains([]string{"sinks", "charts", "tests"}, pair[0].Value) {
			kept = append(kept, pair...)
		}
	}
	top.Content = kept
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
	needed := map[*Node]bool{p.edge.From: true}
	for _, d := range slices.Backward(r.drafts) {
		for _, e := range slices.Concat(d.Inputs...) {
			needed[e.From] = needed[e.From] || needed[d.Node]
		}
		if needed[d.Node] && d.Kind == Source {
			p.err = cmp.Or(p.err, p.Source(d.Node))
		}
	}
	r.drafts = slices.DeleteFunc(r.drafts, func(d *draft) bool { return d.Kind != Sink && !needed[d.Node] })
}

// continuePart appends the caller's operators and RowsSink to the planned nodes.
func (r *reader) continuePart(p *pipelinePart) {
	if p == nil || r.count > 0 || p.err != nil {
		return
	}
	sink := &draft{Node: &Node{Name: RowsSink, Kind: Sink, Sink: &connectors.SinkPlan{}}, fromPos: spec.Pos{File: r.name}}
	rows, ok := r.arriving(sink, p.edge)
	if !ok {
		return
	}
	var nodes []*Node
	nodes, p.err = p.Then(p.edge, rows.table, rows.eventTime)
	last := p.edge
	for _, n := range nodes {
		d := r.stage(&draft{Node: n, own: &Policy{Action: Route}}, "", n.Op, []Edge{last}, rows)
		d.Config = n.Config
		d.Schema = cmp.Or(n.Op.After, n.Op).Output
		d.HasEventTime = rows.eventTime && n.Op.KeepsEventTime
		r.drafts, last = append(r.drafts, d), Edge{From: d.Node}
		rows, _ = r.arriving(sink, last)
	}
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
