package upgrade

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// A source is outdated if its position makes it read rows as an earlier release did, because the state holds rows in
// that form; see connectors.SourcePlan.Outdated. A rebuild of all state downstream of the source replays the source
// from a renewed position, and commits that position with the state. Any other rebuild leaves the source outdated.

// renewedSources returns the outdated sources upstream of a node that the policy asks to rebuild.
func renewedSources(p past, policy *StatePolicy, n *dsl.Node) (sources []*dsl.Node) {
	for _, up := range plan.UpstreamOf(p.plan.Graph, []*dsl.Node{n}) {
		if up.Kind == dsl.Source && policy.rebuilds(up.Name) && outdatedReading(p, up) != "" {
			sources = append(sources, up)
		}
	}
	return sources
}

// outdatedReading returns how a source reads rows if it is outdated, and otherwise "".
func outdatedReading(p past, source *dsl.Node) string {
	if source.Source.Outdated == nil {
		return ""
	}
	for key, at := range p.recorded.Splits {
		if key.Source == p.last.Names.Of(source) {
			if renewed, how := source.Source.Outdated(at.Position); renewed != nil {
				return how
			}
		}
	}
	return ""
}

// moveOutdated renews the position of each outdated source whose keyed operators downstream are all rebuilt.
func (r *renewal) moveOutdated(p *plan.Plan, rebuilding []*dsl.Node) {
	for _, f := range p.Sources {
		source := f.Head
		if behind := p.KeyedFrom(source); source.Source.Outdated == nil || len(behind) == 0 || !includes(rebuilding, behind) {
			continue
		}
		_ = r.move(source, func(_ string, position []byte) ([]byte, error) { // move fails only if this callback does
			renewed, _ := source.Source.Outdated(position)
			return renewed, nil
		})
	}
}
