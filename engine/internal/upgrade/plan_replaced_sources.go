package upgrade

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// planReplacedSources returns the removed sources that a new source may stand for. Positions outside topics are stored by
// the source's name, so a source that was only renamed would read its input again, and every row would count twice.
func (p *planner) planReplacedSources() (all []OperatorState) {
	had := p.Recorded.Epoch.Names.Owners(dsl.Source)
	i := slices.IndexFunc(p.plan.Sources, func(f *plan.Fragment) bool {
		n := f.Head
		return had[p.last.Names.Of(n)] == "" && n.PartOf == "" && p.plan.SourceTopics(n) == "" && !p.plan.IsTableSource(n)
	})
	if i < 0 {
		return nil
	}
	added, gone := p.plan.Sources[i].Head.Name, committed.RemovedSources(p.Recorded, p.last.Names.StableNames)
	for _, as := range slices.Sorted(maps.Keys(gone)) {
		name := had[as]
		if query := p.past.queryOf(name); query != "" && query != name {
			continue // the source supplied only the query's constant rows
		}
		s := OperatorState{Operator: name, Source: true, Fate: StateLost, Entries: gone[as], stableName: as}
		s.Reason = fmt.Sprintf("no source resumes its positions, and the new source %s reads its input from the start", added)
		if s.Refused = !p.policy.drops(name); s.Refused {
			s.Remedy = fmt.Sprintf("if that is the same input, give the source `was: %s`, or its rows count twice; otherwise run with --drop-state %[1]s", name)
		}
		all = append(all, s)
	}
	return all
}
