// Package plan divides a graph at its exchanges, and answers the engine's questions about its shape: which sources meet
// in event time, how a table reaches its readers, which topics it uses. It runs nothing.
//
// The files are grouped by subject: plan (fragments and ports), time (watermarks and the clock), tables, windows, sink
// (the watermarks that sinks write), late (late rows), topics, shards (distributed pipelines), pacing (slow code and services) and
// temporary (state that ends with the run).
package plan

import (
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
)

// Plan is the graph divided at its exchanges: a fragment per source and per keyed
// operator. It is data; an execution instantiates it.
//
//	source ─ filter ─ map ─┬─► keyed ─ map ─► sink
//	└──── fragment ────────┘   └─── fragment ────┘
type Plan struct {
	Graph     *dsl.Graph
	Sources   []*Fragment // in the graph's order
	Stages    []*Fragment // heads are keyed operators, in topological order
	Consumers map[Port][]Input
	// Groups maps each source and keyed operator to a representative of its connected component.
	Groups    map[*dsl.Node]*dsl.Node
	hasErrors bool               // some node reads the pipeline-wide port `errors`
	Tables    map[*dsl.Node]bool // sources that an operator reads as raw table changes

	// Temporary is set if the state ends with the run. It then has no changelog and no checkpoints, and the end
	// of bounded input is final.
	Temporary bool
	// TemporaryLog is set if the run has no log, or one that ends with it.
	TemporaryLog bool
	// Silent lists the operators of a temporary plan that emit only their final rows, at the end of input. They are in
	// topological order.
	Silent []*dsl.Node

	// Pipeline is nil unless this is the plan of a backfill. It is then the plan of the pipeline that the backfill
	// serves.
	Pipeline *Plan

	findCode sync.Once
	code     []*dsl.Node

	findOwnTables sync.Once
	ownTables     map[*dsl.Node]OwnTablePath // by lookup

	mu      sync.Mutex
	intakes map[*dsl.Node]string // the stable names of sources with an intake
}

// Input is one input of a node.
type Input struct {
	Node  *dsl.Node
	Index int
}

// Fragment is the plan of one chain: a head and its downstream nodes up to the next exchanges.
type Fragment struct {
	Head  *dsl.Node
	Nodes []*dsl.Node // stateless operators, in topological order
	Keyed []*dsl.Node // keyed operators that it feeds, in topological order
	Sinks []*dsl.Node
}

// Keyed reports whether a node is an operator with keyed state.
func Keyed(n *dsl.Node) bool { return n.Kind == dsl.Operator && n.Op.Key != nil }

// New divides a graph into fragments.
func New(g *dsl.Graph) *Plan {
	p := &Plan{Graph: g, Consumers: map[Port][]Input{}, Tables: map[*dsl.Node]bool{}, intakes: map[*dsl.Node]string{}}
	for _, n := range g.Nodes {
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if source := n.ChangeSource(i); source != nil {
					p.Tables[source] = true
				}
				key := PortOf(e)
				p.Consumers[key] = append(p.Consumers[key], Input{n, i})
				p.hasErrors = p.hasErrors || e.From == nil
			}
		}
	}
	for _, n := range g.Nodes {
		switch {
		case n.Kind == dsl.Source:
			p.Sources = append(p.Sources, p.fragmentAt(n))
		case Keyed(n):
			p.Stages = append(p.Stages, p.fragmentAt(n))
		}
	}
	p.Groups = p.findGroups()
	return p
}

// PortOf returns the port that an edge leaves.
func PortOf(e dsl.Edge) Port {
	if e.From == nil {
		return Port{nil, ErrorsPort}
	}
	return Port{e.From, e.Port}
}

// Outputs returns an edge for each port of a node.
func Outputs(n *dsl.Node) []dsl.Edge {
	if n.Kind == dsl.Sink {
		return nil
	}
	edges := []dsl.Edge{{From: n}}
	for name := range n.Ports {
		edges = append(edges, dsl.Edge{From: n, Port: name})
	}
	return edges
}

// CarriesRejected reports whether an edge carries late or error rows.
func CarriesRejected(e dsl.Edge) bool {
	return e.From == nil || e.Port == ErrorsPort || e.From.IsLate(e.Port)
}

// The ports that the engine fills.
const (
	MainPort   = ""
	LatePort   = "late"
	ErrorsPort = "errors"
)

// ErrorRoute returns the port for a node's error rows, and whether it has a consumer.
func (p *Plan) ErrorRoute(n *dsl.Node) (Port, bool) {
	own := Port{n, ErrorsPort}
	if len(p.Consumers[own]) > 0 {
		return own, true
	}
	return Port{nil, ErrorsPort}, p.hasErrors
}

// fragmentAt returns the fragment that starts at head.
func (p *Plan) fragmentAt(head *dsl.Node) *Fragment {
	f := &Fragment{Head: head}
	for _, n := range p.Graph.Fragment(head) {
		switch {
		case n.Kind == dsl.Sink:
			f.Sinks = append(f.Sinks, n)
		case Keyed(n):
			f.Keyed = append(f.Keyed, n)
		default:
			f.Nodes = append(f.Nodes, n)
		}
	}
	return f
}

// DownstreamOf returns the given nodes and all nodes that depend on their output.
func DownstreamOf(g *dsl.Graph, from ...*dsl.Node) map[*dsl.Node]bool {
	reached := map[*dsl.Node]bool{}
	for _, n := range g.Nodes {
		found := slices.Contains(from, n)
		for _, e := range slices.Concat(n.Inputs...) {
			found = found || e.From != nil && reached[e.From]
		}
		if found {
			reached[n] = true
		}
	}
	return reached
}

// Feeding returns the given nodes and all nodes upstream of them. The result includes nil if any of these nodes reads
// the pipeline-wide port `errors`.
func Feeding(g *dsl.Graph, nodes ...*dsl.Node) map[*dsl.Node]bool {
	feeds := map[*dsl.Node]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if !feeds[n] && !slices.Contains(nodes, n) {
			continue
		}
		feeds[n] = true
		for _, e := range slices.Concat(n.Inputs...) {
			feeds[e.From] = true
		}
	}
	return feeds
}

// UpstreamOf returns the nodes needed to compute the operators' state: the operators, their
// ancestors, and all sinks, because the routing of failed rows depends on which ports are read.
func UpstreamOf(g *dsl.Graph, operators []*dsl.Node) []*dsl.Node {
	needed := Feeding(g, operators...)
	var all []*dsl.Node
	for _, n := range g.Nodes {
		if needed[n] || needed[nil] || n.Kind == dsl.Sink {
			all = append(all, n)
		}
	}
	return all
}

// Port identifies a node's port. A nil node denotes the pipeline-wide port `errors`.
type Port struct {
	Node *dsl.Node
	Name string
}

// SourceColumns returns the columns that a source must decode, or nil for all.
func SourceColumns(n *dsl.Node) []string {
	if n.Want == nil || n.Record == nil && !AddsTimeColumn(n) {
		return n.Want
	}
	return slices.DeleteFunc(slices.Clone(n.Want), func(name string) bool { return n.Source.Schema.Index(name) < 0 })
}

// AddsTimeColumn reports whether the last column of a source is not read, but filled with the event time.
func AddsTimeColumn(source *dsl.Node) bool {
	return source.EventTime != nil && source.EventTime.Column != ""
}

// Unpacks reports whether a source's format can unpack one record into several rows.
func Unpacks(source *dsl.Node) bool {
	f, ok := codec.Lookup(source.Format.Name)
	if !ok || f.NewDecoder == nil {
		return false
	}
	d, _ := f.NewDecoder(source.Source.Schema, SourceColumns(source), source.Format.Config)
	_, ok = d.(codec.Unpacker)
	return ok
}

// KeyedFrom returns the given operators and the keyed operators downstream of them.
func (p *Plan) KeyedFrom(from ...*dsl.Node) []*dsl.Node {
	// The search stops at operators that turn a table into a stream, since a table that is computed again emits no
	// changes.
	nodes := slices.DeleteFunc(slices.Clone(p.Graph.Nodes), EmitsChanges)
	changed := DownstreamOf(&dsl.Graph{Nodes: nodes}, from...)
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return !changed[n] || !Keyed(n) })
}

// DiscoverEvery returns how often sources are asked for new splits.
func (p *Plan) DiscoverEvery() time.Duration {
	every := 30 * time.Second // unless a source asks for less
	for _, f := range p.Sources {
		if wanted := f.Head.Source.SplitsEvery; wanted > 0 {
			every = min(every, wanted)
		}
	}
	return every
}
