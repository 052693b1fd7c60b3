package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators"
)

// TablePath is the path of a table from the node that stores it to one input of its reader.
type TablePath struct {
	Origin *dsl.Node  // a keyed operator, or the source whose raw changes are read
	Edges  []dsl.Edge // the first edge leaves Origin, and the last ends at the reader
}

// PathsTo follows a table's edges upstream, through the operators that store nothing. It returns a path
// for each table that is merged on the way.
func PathsTo(edges ...dsl.Edge) (paths []TablePath) {
	for _, e := range edges {
		if !passesTable(e.From) {
			paths = append(paths, TablePath{e.From, []dsl.Edge{e}})
			continue
		}
		for _, path := range PathsTo(e.From.Inputs[0]...) {
			paths = append(paths, TablePath{path.Origin, append(path.Edges, e)})
		}
	}
	return paths
}

// PathTo returns the path of a table that has a key, such as the table of a sink. Such a table is not merged, so it has
// only one path.
func PathTo(e dsl.Edge) TablePath { return PathsTo(e)[0] }

// Origins returns the origins of the tables that a keyed operator must have seen in full.
func Origins(n *dsl.Node) (origins []*dsl.Node) {
	for _, table := range n.TableInputs() {
		for _, path := range PathsTo(dsl.Edge{From: table}) {
			origins = append(origins, path.Origin)
		}
	}
	return origins
}

func passesTable(n *dsl.Node) bool {
	if n.Kind != dsl.Operator || Keyed(n) && !n.Op.Regroups {
		return false
	}
	in := n.Inputs[0][0]
	return !CarriesRejected(in) && (in.From.Table != nil || in.From.Kind == dsl.Source || passesTable(in.From))
}

// steps returns the operators between Origin and the reader, in order.
func (t TablePath) steps() []*dsl.Node {
	var steps []*dsl.Node
	for _, e := range t.Edges[1:] {
		steps = append(steps, e.From)
	}
	return steps
}

// KeepsKey reports whether the reader's key columns are the key columns of Origin, in the same order.
func (t TablePath) KeepsKey() bool {
	return t.Edges[0].Port == MainPort && !slices.ContainsFunc(t.steps(), func(n *dsl.Node) bool { return n.Op.Table != nil && !n.Op.Regroups })
}

// ReadsOnlyTables reports whether every input of a keyed operator is the table of another keyed operator.
func ReadsOnlyTables(n *dsl.Node) bool {
	return !slices.ContainsFunc(n.Inputs, func(edges []dsl.Edge) bool {
		return CarriesRejected(edges[0]) || edges[0].From.Table == nil || !Keyed(PathTo(edges[0]).Origin)
	})
}

// KeyColumns returns the indexes of the key columns in the rows that a table's sink receives. The column that places a
// row in the target (PlacedBy) counts as part of the key.
func KeyColumns(sink *dsl.Node) []int {
	var key []int
	for _, name := range sink.Table.Key {
		key = append(key, sink.Inputs[0][0].Schema().Index(name))
	}
	if name := sink.Sink.PlacedBy; name != "" {
		key = append(key, sink.Inputs[0][0].Schema().Index(name))
	}
	return key
}

// TableSinks returns the sinks that receive a table.
func (p *Plan) TableSinks() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Table == nil })
}

// SideFragment returns the fragment that leads from a table to one of its sinks, and to no other reader. Rows that fail
// in the fragment reach the sinks of the error port, but no keyed operator.
func (p *Plan) SideFragment(sink *dsl.Node) *Fragment {
	path := PathTo(sink.Inputs[0][0])
	members := map[*dsl.Node]bool{}
	for _, n := range append(path.steps(), sink) {
		members[n] = true
		p.addErrorHandlers(n, members)
	}
	p.addErrorHandlers(path.Origin, members)
	return p.fragmentOf(path.Origin, members)
}

// fragmentOf returns the fragment of some stateless operators and sinks.
func (p *Plan) fragmentOf(head *dsl.Node, members map[*dsl.Node]bool) *Fragment {
	f := &Fragment{Head: head}
	for _, n := range p.Graph.Nodes {
		if members[n] && n.Kind == dsl.Sink {
			f.Sinks = append(f.Sinks, n)
		} else if members[n] {
			f.Nodes = append(f.Nodes, n)
		}
	}
	return f
}

// addErrorHandlers adds the stateless operators and sinks that the failed rows of n can reach.
func (p *Plan) addErrorHandlers(n *dsl.Node, found map[*dsl.Node]bool) {
	var follow func(Port)
	follow = func(key Port) {
		for _, in := range p.Consumers[key] {
			if found[in.Node] || Keyed(in.Node) {
				continue
			}
			found[in.Node] = true
			for _, e := range Outputs(in.Node) {
				follow(PortOf(e))
			}
			p.addErrorHandlers(in.Node, found)
		}
	}
	route, _ := p.ErrorRoute(n)
	follow(route)
}

// InputKinds reports which kinds of input the fragment sends to n: the rows of a stream, a source's raw table changes,
// or a table that an operator computes.
func (f *Fragment) InputKinds(n *dsl.Node) (stream, changes, table bool) {
	for i, edges := range n.Inputs {
		for _, e := range edges {
			if e.From != f.Head && !slices.Contains(f.Nodes, e.From) && !(slices.Contains(f.Keyed, e.From) && e.From.IsLate(e.Port)) {
				continue
			}
			isChanges := i < len(n.Op.Changes) && n.Op.Changes[i]
			changes = changes || isChanges
			stream = stream || !isChanges && !IsTable(e)
			table = table || !isChanges && IsTable(e)
		}
	}
	return stream, changes, table
}

// EmitsChanges reports whether a node turns a table's changes into a stream.
func EmitsChanges(n *dsl.Node) bool { return n.Kind == dsl.Operator && n.Op.EmitsChanges }

// IsTable reports whether an edge carries a table that an operator emits.
func IsTable(e dsl.Edge) bool { return !CarriesRejected(e) && e.From.Table != nil }

// JoinsTable reports whether a node has both a stream and a table as inputs, and follows the stream's watermark.
func JoinsTable(n *dsl.Node) bool {
	tables, streams := len(n.Op.Changes) > 0, false
	for _, edges := range n.Inputs {
		tables, streams = tables || IsTable(edges[0]), streams || !IsTable(edges[0])
	}
	return tables && streams && !n.Op.FollowsTables
}

// IsTableInput reports whether an input of a join carries its table.
func IsTableInput(n *dsl.Node, input int) bool {
	return n.ChangeSource(input) != nil || IsTable(n.Inputs[input][0])
}

// Scannable reports whether a keyed operator can list the rows of its table.
func Scannable(n *dsl.Node) bool { return Implements[operators.TableScanner](n) }

// Implements reports whether an operator has the optional interface I.
func Implements[I any](n *dsl.Node) bool {
	_, ok := As[I](n)
	return ok
}

// As creates an instance of an operator, without opening it, and returns the instance if it has the optional interface
// I.
func As[I any](n *dsl.Node) (I, bool) {
	op, err := n.Op.New()
	as, ok := op.(I)
	return as, ok && err == nil
}

// IsTableSource reports whether an operator reads a source's rows as the changes of a table.
func (p *Plan) IsTableSource(source *dsl.Node) bool {
	return p.Tables[source] || slices.ContainsFunc(p.Stages, func(f *Fragment) bool { return slices.Contains(f.Head.TableInputs(), source) })
}

// ReadsAgain reports whether a source recovers from lost changes by reading a new snapshot.
func ReadsAgain(source *dsl.Node) bool {
	return source.Source.ReplaysAhead || dbcopy.OriginOf(source.Source) != nil
}
