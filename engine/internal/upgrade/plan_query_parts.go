package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// An SQL query runs as several operators, its parts; see dsl.Node.PartOf. The user has named only the query, so its
// name in a flag stands for all its parts. An edit of the query can add, remove or renumber parts without the user
// knowing.

// partSeparator follows the query's name in the name of each of its parts.
const partSeparator = "__"

// repeatSuffix matches the number that ends a part's name if an earlier part has the same name otherwise.
var repeatSuffix = regexp.MustCompile(partSeparator + `\d+$`)

// withParts returns a policy that also names the parts of the queries that s names.
func (s *StatePolicy) withParts(p past) *StatePolicy {
	all := *s
	all.Rebuild, all.Drop = slices.Clone(s.Rebuild), slices.Clone(s.Drop)
	present := map[string]bool{}
	for _, n := range p.plan.Graph.Nodes {
		present[n.Name] = true
		if n.PartOf != "" && slices.Contains(s.Rebuild, n.PartOf) {
			all.Rebuild = append(all.Rebuild, n.Name)
		}
		if n.PartOf != "" && slices.Contains(s.Drop, n.PartOf) && !slices.Contains(s.Rebuild, n.Name) {
			all.Drop = append(all.Drop, n.Name)
		}
	}
	had := p.recorded.Epoch.Names[dsl.Operator.String()]
	for name := range had {
		owns := func(query string) bool {
			_, hadState := had[query] // an operator of exactly this name was not a query
			return !hadState && strings.HasPrefix(name, query+partSeparator) || query != "" && query == p.queryOf(name)
		}
		if !present[name] && slices.ContainsFunc(s.Drop, owns) {
			all.Drop = append(all.Drop, name)
		}
	}
	return &all
}

// queryOf returns the query in the file that has taken the place of an operator of the last epoch, or "".
func (p past) queryOf(operator string) string {
	for _, n := range p.plan.Graph.Nodes {
		within := func(name string) bool {
			return name != "" && strings.HasPrefix(operator+partSeparator, name+partSeparator)
		}
		if n.Name == n.PartOf && (within(n.Name) || within(n.Was)) {
			return n.Name
		}
	}
	return ""
}

// whyPartUnfit returns why an operator that is part of a query, or gets a query's constant rows, cannot continue, or
// "". These cases would not stop an operator that the user has written.
func (p past) whyPartUnfit(n *dsl.Node) string {
	switch {
	case slices.ContainsFunc(n.Inputs, hasConstants) && p.isAddedLate(n):
		return "it is new, and lacks the constant rows of a query"
	case p.existed(n) && p.constantsEdited(n):
		return "it holds constant rows of a query, which may have changed"
	case n.PartOf == "":
		return ""
	case p.isAddedLate(n) && p.hadState(n.PartOf):
		return "it is a new part of " + n.PartOf + ", and lacks the rows that earlier runs have read"
	case p.existed(n) && !p.last.Names.IsSamePart(n) && p.isRenumbered(n):
		return "the number or order of such parts in " + n.PartOf + " has changed, so its state may be that of another"
	}
	return ""
}

func (p past) hasUnfitPart() bool {
	return slices.ContainsFunc(p.plan.Stages, func(f *plan.Fragment) bool { return p.whyPartUnfit(f.Head) != "" })
}

// hadState reports whether a query had a keyed part in the last epoch.
func (p past) hadState(query string) bool {
	for name := range p.recorded.Epoch.Names[dsl.Operator.String()] {
		if p.queryOf(name) == query {
			return true
		}
	}
	return false
}

// isRenumbered reports whether the parts whose names differ from n's only by repeatSuffix have changed in number, or
// may have changed places.
func (p past) isRenumbered(n *dsl.Node) bool {
	alike := func(a, b string) bool {
		return repeatSuffix.ReplaceAllString(a, "") == repeatSuffix.ReplaceAllString(b, "")
	}
	names := p.recorded.Epoch.Names.Owners(dsl.Operator)
	had := slices.DeleteFunc(slices.Collect(maps.Values(names)), func(name string) bool { return !alike(name, names[p.last.Names.Of(n)]) })
	has := slices.DeleteFunc(slices.Clone(p.plan.Stages), func(f *plan.Fragment) bool { return !alike(f.Head.Name, n.Name) })
	return len(has) != len(had) || slices.ContainsFunc(has, func(f *plan.Fragment) bool { return p.mayHaveSwapped(n, f.Head) })
}

// mayHaveSwapped reports whether two parts may have exchanged their names: they had different input, the input of both
// was edited, and neither feeds the other.
func (p past) mayHaveSwapped(a, b *dsl.Node) bool {
	recorded := cmp.Or(p.recorded.Epoch.Fingerprints, &committed.Fingerprints{}).Parts
	was := func(n *dsl.Node) string { return recorded[p.last.Names.Of(n)] }
	edited := func(n *dsl.Node) bool { return was(n) != "" && was(n) != committed.PartHash(n) }
	return was(a) != was(b) && edited(a) && edited(b) && !plan.Feeding(p.plan.Graph, a)[b] && !plan.Feeding(p.plan.Graph, b)[a]
}

// upstreamEdited reports whether an operator's state was built from other expressions upstream.
func (p past) upstreamEdited(n *dsl.Node) bool {
	made, _ := committed.MadeWith(p.recorded.Epoch.UpstreamHashes[p.last.Names.Of(n)])
	return made != "" && made != committed.UpstreamHash(p.plan.Graph, n)
}

// constantsEdited reports whether the path from a query's constant rows to an operator was edited. An edit of a stream
// applies only to later rows, and constants have no later rows.
func (p past) constantsEdited(n *dsl.Node) bool {
	for i, edges := range n.Inputs {
		if hasConstants(edges) && !p.last.Fingerprints.SameStream(n, i) && p.upstreamEdited(n) {
			return true
		}
	}
	return false
}

// hasConstants reports whether rows from a query's own source, such as a VALUES list, arrive through stateless operators.
func hasConstants(input []dsl.Edge) bool {
	seen := map[*dsl.Node]bool{nil: true}
	for todo := slices.Clone(input); len(todo) > 0; todo = todo[1:] {
		n := todo[0].From
		if seen[n] || plan.Keyed(n) {
			continue
		}
		if n.Kind == dsl.Source && n.PartOf != "" {
			return true
		}
		seen[n], todo = true, append(todo, slices.Concat(n.Inputs...)...)
	}
	return false
}

// aggregatesNulls reports whether a part would give an aggregate stored rows in which a column is null because it was
// not stored. The aggregate skips nulls, so its partial results would look complete.
func aggregatesNulls(p *plan.Plan, n *dsl.Node, g gap) bool {
	return n.PartOf != "" && strings.HasPrefix(g.cause, keptNulls) && slices.ContainsFunc(p.KeyedFrom(n), HasCalls)
}

// decideRemoved decides the fate of stored state that no operator uses. The rebuild of a query discards the state of
// its former parts, unless the rebuild lacks input: that state may then be the only copy of results.
func (r *rebuildPlanner) decideRemoved(ctx context.Context, s *OperatorState) error {
	policy, query := r.p.policy, r.p.past.queryOf(s.Operator)
	if query == "" {
		s.markLost(policy)
		return nil
	}
	s.Reason, s.Remedy = "the query "+query+" no longer has this part", "run with --rebuild-state "+query
	incomplete, err := r.isOnlyCopy(ctx, s)
	if err != nil {
		return err
	}
	for n, part := range r.states {
		incomplete = incomplete || n.PartOf == query && part.incomplete
	}
	if incomplete {
		s.Reason += ", and input that it may have had is gone"
		s.Remedy = fmt.Sprintf("%s; or to rebuild from what is left, %s --accept-gap", r.p.keepStateRemedy(), s.Remedy)
	}
	if policy.rebuilds(query) && (!incomplete || policy.AcceptGap) {
		s.Fate, s.dropped = StateLost, true
		s.Remedy, s.warn = "", true
		return nil
	}
	s.markLost(policy)
	return nil
}

// shareAcceptGap adds --accept-gap to the rebuild that is advised for each part of a query, if any of the parts needs
// that flag.
func shareAcceptGap(p past, all []OperatorState) {
	for i := range all {
		s := &all[i]
		flag := "--rebuild-state " + p.queryOf(s.Operator) + " "
		needs := func(other OperatorState) bool { return strings.Contains(other.Remedy, flag+"--accept-gap") }
		if !needs(*s) && slices.ContainsFunc(all, needs) {
			s.Remedy = strings.NewReplacer(flag, flag+"--accept-gap ", withoutConsent, withConsent).Replace(s.Remedy)
		}
	}
}

// rewordParts makes the plans for parts quote their query, and name it in flags, so that one flag serves them all.
func rewordParts(p past, all []OperatorState) {
	for i := range all {
		s := &all[i]
		if s.node != nil {
			s.Reason = s.node.Reword(s.Reason)
			s.Remedy = s.node.Reword(s.Remedy)
		}
		s.Remedy = partFlag.ReplaceAllStringFunc(s.Remedy, func(text string) string {
			flag, name, _ := strings.Cut(text, " ")
			return flag + " " + cmp.Or(p.queryOf(name), name)
		})
	}
	shareAcceptGap(p, all)
}

var partFlag = regexp.MustCompile(`--(rebuild|drop)-state [\w-]+` + partSeparator + `[\w-]+(\.\w+)?`)
