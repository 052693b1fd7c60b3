package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// WritesVersions reports whether a table's sink gets every version of a key, and not only the last of each epoch. A join
// by time in another pipeline needs them. They cost a record for each row, so only on_silence: wait asks for them.
func (p *Plan) WritesVersions(sink *dsl.Node) bool {
	all := p.FragmentsOf(sink)
	return sink.Table != nil && len(all) == 1 && p.EmitsVersions(all[0])
}

// EmitsVersions reports whether the head of a fragment is a table all of whose consumers can take its versions.
func (p *Plan) EmitsVersions(f *Fragment) bool {
	if slices.ContainsFunc(f.Nodes, dropsRows) { // a version that is dropped would not end an older one that arrives after it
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
	return !slices.ContainsFunc(sources, func(s *dsl.Node) bool { return !s.EventTime.Waits })
}
