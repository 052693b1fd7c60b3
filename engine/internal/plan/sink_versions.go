package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// WritesVersions reports whether a table's sink gets every version of a key, and not only the last version in each
// epoch. A join by time in a downstream pipeline needs all versions. They cost a record for each row, so they are
// written only if the sources state `on_silence: wait`.
func (p *Plan) WritesVersions(sink *dsl.Node) bool {
	all := p.FragmentsOf(sink)
	return sink.Table != nil && len(all) == 1 && p.EmitsVersions(all[0])
}

// EmitsVersions reports whether the head of a fragment emits a table whose consumers can all accept every version of a
// key.
func (p *Plan) EmitsVersions(f *Fragment) bool {
	if slices.ContainsFunc(f.Nodes, dropsRows) { // a dropped version would not supersede an older version that arrives after it
		return false
	}
	tables := slices.DeleteFunc(slices.Clone(f.Sinks), func(n *dsl.Node) bool { return n.Schema == dsl.ErrorSchema })
	return len(tables) > 0 && len(f.Keyed) == 0 && !p.Temporary && !slices.ContainsFunc(tables, func(n *dsl.Node) bool { return !p.acceptsVersions(n) })
}

func dropsRows(n *dsl.Node) bool {
	return n.Table != nil && !slices.Contains([]string{"map", "set", "drop", "rename"}, n.Verb)
}

func (p *Plan) acceptsVersions(sink *dsl.Node) bool {
	if sink.Table == nil || !p.CarriesWatermark(sink) || len(p.FragmentsOf(sink)) > 1 {
		return false
	}
	sources := slices.Collect(maps.Keys(p.WatermarkDelays(sink)))
	return !slices.ContainsFunc(sources, func(s *dsl.Node) bool { return !s.EventTime.StatesWait() })
}
