package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// OwnTablePath is the way from the sources of a lookup's stream to its table.
type OwnTablePath struct {
	Operators []*dsl.Node // the keyed ones
	// Epochs is how long the longest way takes among several shards, without steps: an epoch for each keyed
	// operator, and the Epochs of the lookups among them.
	Epochs int
}

// OwnTablePath returns the path of an operator, and false unless that is a lookup of which one source feeds both inputs.
func (p *Plan) OwnTablePath(n *dsl.Node) (OwnTablePath, bool) {
	p.findOwnTables.Do(func() {
		p.ownTables = map[*dsl.Node]OwnTablePath{}
		for _, f := range p.Stages { // in topological order
			if f.Head.Op.Lookup {
				p.addOwnTable(f.Head)
			}
		}
	})
	path, found := p.ownTables[n]
	return path, found
}

func (p *Plan) addOwnTable(lookup *dsl.Node) {
	var streams, tables []*dsl.Node
	for i, edges := range lookup.Inputs {
		for _, e := range edges {
			if IsTableInput(lookup, i) {
				tables = append(tables, e.From)
			} else {
				streams = append(streams, e.From)
			}
		}
	}
	stream, table := Feeding(p.Graph, streams...), Feeding(p.Graph, tables...)
	shared := slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Source || !stream[n] || !table[n] })
	if len(shared) == 0 {
		return
	}
	sends := map[*dsl.Node]bool{lookup: true} // its barriers reach the lookup; late rows bypass an operator's tasks
	for _, f := range slices.Backward(p.Stages) {
		sends[f.Head] = sends[f.Head] || slices.ContainsFunc(f.Keyed, func(n *dsl.Node) bool { return sends[n] })
	}
	var path OwnTablePath
	fed, epochs := DownstreamOf(p.Graph, shared...), map[*dsl.Node]int{}
	for _, n := range p.Graph.Nodes {
		if !fed[n] || !table[n] {
			continue
		}
		for _, e := range slices.Concat(n.Inputs...) {
			epochs[n] = max(epochs[n], epochs[e.From])
		}
		if sends[n] {
			epochs[n] += 1 + p.ownTables[n].Epochs
			path.Operators, path.Epochs = append(path.Operators, n), max(path.Epochs, epochs[n])
		}
	}
	p.ownTables[lookup] = path
}
