package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// OwnTablePath describes a lookup join whose table is computed from the same source as its stream. It is the path from
// that source to the join's table input.
type OwnTablePath struct {
	Operators []*dsl.Node // the keyed operators on the path
	// Epochs is how many epochs a row needs for the longest path in a pipeline of several shards, unless results are
	// divided into steps: one epoch for each keyed operator, plus the Epochs of the lookup joins among them.
	Epochs int
}

// OwnTablePath returns the path of an operator. It returns false unless the operator is a lookup join and some source
// feeds both its stream and its table.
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

// LookupSources returns the sources of a lookup join's stream, and those sources of its table that keep changing. Both are nil
// for any other node.
func (p *Plan) LookupSources(n *dsl.Node) (streams, tables []*dsl.Node) {
	if n.Op == nil || !n.Op.Lookup {
		return nil, nil
	}
	stream, table := p.feedingLookup(n)
	for _, f := range p.Sources {
		if stream[f.Head] {
			streams = append(streams, f.Head)
		}
		if table[f.Head] && f.Head.KeepsChanging() {
			tables = append(tables, f.Head)
		}
	}
	return streams, tables
}

// IsLookedUp reports whether a source keeps changing the table of a lookup join.
func (p *Plan) IsLookedUp(source *dsl.Node) bool {
	return slices.ContainsFunc(p.Stages, func(f *Fragment) bool {
		_, tables := p.LookupSources(f.Head)
		return slices.Contains(tables, source)
	})
}

// AwaitsOtherSources reports whether a lookup join's table has a changing source that is not read in order with its stream, as
// the members of one changefeed are.
func (p *Plan) AwaitsOtherSources(n *dsl.Node) bool {
	streams, tables := p.LookupSources(n)
	return len(tables) > 0 && !slices.ContainsFunc(p.Graph.Changefeeds(), func(feed dsl.Changefeed) bool {
		return !slices.ContainsFunc(slices.Concat(streams, tables), func(m *dsl.Node) bool { return !slices.Contains(feed.Members, m) })
	})
}

// feedingLookup returns the nodes upstream of each input of a lookup join.
func (p *Plan) feedingLookup(lookup *dsl.Node) (stream, table map[*dsl.Node]bool) {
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
	return Feeding(p.Graph, streams...), Feeding(p.Graph, tables...)
}

func (p *Plan) addOwnTable(lookup *dsl.Node) {
	stream, table := p.feedingLookup(lookup)
	shared := slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Source || !stream[n] || !table[n] })
	if len(shared) == 0 {
		return
	}
	sends := map[*dsl.Node]bool{lookup: true} // the nodes whose barriers reach the lookup; late rows bypass an operator's tasks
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
