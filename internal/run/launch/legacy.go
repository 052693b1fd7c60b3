package launch

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// A legacyRule is a rule of an earlier release that existing state may need.
type legacyRule struct {
	set    func(*dsl.Legacy)
	holds  string // what such state holds, and what follows from that
	remedy string // the purpose of a rebuild
}

var legacyRules = []legacyRule{
	{func(l *dsl.Legacy) { l.FloatLists = true },
		"decimals from lists as float64, so they stay floats in this pipeline", "to make them exact"},
	{func(l *dsl.Legacy) { l.DebeziumUTC = true },
		"keys with times in UTC, so Debezium's dates and times stay in UTC", "to read them in the pipeline's zone"},
	{func(l *dsl.Legacy) { l.FloatLiterals = true },
		"results of literals such as 1 + 0.15 as float64, so those stay floats next to decimals in this pipeline", "to make them exact"},
	{func(l *dsl.Legacy) { l.NoEmptyRow = true },
		"totals that cannot be null, so an aggregate without `by` still has no row for an empty table", "to get that row"},
	{func(l *dsl.Legacy) { l.UntriedArguments = true },
		"no count of failed arguments, so a row still fails in the argument of an aggregate function inside try", "to get null instead"},
	{func(l *dsl.Legacy) { l.UnprefixedObjects = true },
		"objects without their join's prefix, so sinks still get them without it", "to add the prefix"},
	{func(l *dsl.Legacy) { l.ListedPercentiles = true },
		"the values of percentile_disc in lists, so a group can still fail beyond 100,000 of them", "to lift that limit"},
	{func(l *dsl.Legacy) { l.RankedFirstRows = true },
		"the first row of each key as a table, so expire does not bound it", "to make it a stream with bounded state, whose sinks then need a `key` of their own"},
	{func(l *dsl.Legacy) { l.RoughLocalTimes = true },
		"timestamps without time zone as plain instants, so they can still be an hour off when daylight saving time changes", "to correct them"},
	{func(l *dsl.Legacy) { l.FloatProducts = true },
		"products of decimals that were rounded as float64, so their last place can still be off by one", "to make them exact"},
	{func(l *dsl.Legacy) { l.ZonedLocalText = true },
		"text of timestamps without time zone that was formatted in the pipeline's zone, so a row still fails for a time that this zone skips", "to format any time"},
}

// GraphForState returns o.Graph, unless its existing state needs the rules of dsl.Graph.WithLegacy. It then takes
// the fewest rules that keep the most state, and returns a warning. The user chooses when to rebuild the state.
// The warning also names the queries that keep their types; see dsl.Graph.WithIntegerQueries.
func GraphForState(ctx context.Context, o engine.Options) (best *dsl.Graph, notice string) {
	best, notice = graphForRules(ctx, o)
	if queries := best.IntegerQueries(); len(queries) > 0 {
		notice = strings.TrimSuffix(integersNotice(queries)+"; also, "+notice, "; also, ")
	}
	return best, notice
}

func integersNotice(queries []string) string {
	return fmt.Sprintf("the columns of %s keep the types of an earlier release, which took an int64 for an integer, so a quotient of its sums still drops the fraction; "+
		"to get PostgreSQL's results for a bigint, run once with --rebuild-state %s", strings.Join(queries, ", "), strings.Join(queries, " --rebuild-state "))
}

func graphForRules(ctx context.Context, o engine.Options) (best *dsl.Graph, notice string) {
	o.Logger = slog.New(slog.DiscardHandler)
	o.Graph = engine.GraphForPositions(ctx, o)
	best = o.Graph
	choices := legacyChoices(o.Graph)
	if len(choices) == 0 {
		return best, ""
	}
	lost, _ := refused(ctx, o)
	most := 0
	for _, choice := range choices {
		if len(lost) == most {
			break
		}
		old := o
		if old.Graph = withRules(o.Graph, choice...); old.Graph == nil {
			continue
		}
		stillLost, ok := refused(ctx, old)
		kept := slices.DeleteFunc(slices.Clone(lost), func(s refusal) bool {
			return slices.Contains(stillLost, s) || s.mixed && !valuesDiffer(o.Graph, old.Graph, s.name)
		})
		if ok && len(kept) > most {
			best = old.Graph
			most = len(kept)
			notice = legacyNotice(o.Graph, kept, choice)
		}
	}
	if most > 0 { // its calls are others
		o.Graph = best
		best = engine.GraphForPositions(ctx, o)
	}
	return best, notice
}

// legacyChoices returns the combinations of the rules that make a difference to g, smallest first.
func legacyChoices(g *dsl.Graph) [][]legacyRule {
	choices := [][]legacyRule{nil}
	for _, rule := range legacyRules {
		if withRules(g, rule) == nil {
			continue
		}
		for _, without := range choices {
			choices = append(choices, append(slices.Clone(without), rule))
		}
	}
	slices.SortStableFunc(choices, func(a, b []legacyRule) int { return len(a) - len(b) })
	return choices[1:]
}

func withRules(g *dsl.Graph, rules ...legacyRule) *dsl.Graph {
	var legacy dsl.Legacy
	for _, rule := range rules {
		rule.set(&legacy)
	}
	return g.WithLegacy(legacy)
}

func legacyNotice(g *dsl.Graph, kept []refusal, rules []legacyRule) string {
	var names, holds, remedies []string
	for _, s := range kept {
		if name := writtenName(g, s.name); (!s.sink || kept[0].sink) && !slices.Contains(names, name) { // a sink is rebuilt with its table
			names = append(names, name)
		}
	}
	for _, rule := range rules {
		holds, remedies = append(holds, rule.holds), append(remedies, rule.remedy)
	}
	return fmt.Sprintf("the state of %s holds %s; %s, run once with --rebuild-state %s", strings.Join(names, ", "),
		strings.Join(holds, "; and "), strings.Join(slices.Compact(remedies), " and "), strings.Join(names, " --rebuild-state "))
}

// writtenName returns the query that has or had a part of this name, or else the name.
func writtenName(g *dsl.Graph, name string) string {
	for _, n := range g.Nodes {
		if n.PartOf == n.Name && strings.HasPrefix(name, n.Name+"__") {
			return n.Name
		}
	}
	return name
}

// valuesDiffer reports whether an operator before the named one computes other values in old, which may be keys.
// A filter does not count: its correction can apply at once, like an edit.
func valuesDiffer(g, old *dsl.Graph, name string) bool {
	differs := map[*dsl.Node]bool{} // in a node's output
	for i, n := range g.Nodes {
		inherits := slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return differs[e.From] })
		if n.Kind == dsl.Operator && n.Name == name {
			return inherits
		}
		differs[n] = inherits || n.Kind == dsl.Operator && !n.Op.PassesThrough && len(g.Nodes) == len(old.Nodes) && !slices.Equal(n.Op.Notes, old.Nodes[i].Op.Notes)
	}
	return false
}

// A refusal names an operator whose state a run would refuse, or a sink that it could not bring up to date.
type refusal struct {
	name   string
	sink   bool
	mixed  bool   // the run would take the state, and add rows of another version
	column string // the run would take the state, but not that of this column
}

// refused returns the refusals of a run, those of operators first. ok is false if that cannot be told; the
// run itself then reports why.
func refused(ctx context.Context, o engine.Options) (all []refusal, ok bool) {
	states, err := engine.RefusedState(ctx, o)
	if err != nil {
		return nil, false
	}
	var sinks []refusal
	for _, s := range states {
		switch {
		case s.Source, s.Fate == engine.StateBroken:
		case !s.Sink:
			all = append(all, refusal{name: s.Operator})
		case o.State == nil || len(o.State.Rebuild) == 0: // else the user must hear what the rebuild needs of a sink
			sinks = append(sinks, refusal{name: s.Operator, sink: true})
		}
	}
	mixed, err := engine.MixedState(ctx, o)
	for _, name := range mixed {
		if !slices.Contains(all, refusal{name: name}) {
			all = append(all, refusal{name: name, mixed: true})
		}
	}
	return slices.Concat(all, lateColumns(ctx, o), sinks), err == nil
}

// lateColumns returns the columns that a rebuild without consent could not compute from all their rows.
func lateColumns(ctx context.Context, o engine.Options) (all []refusal) {
	if o.State == nil || len(o.State.Rebuild) == 0 || o.State.AcceptGap {
		return nil
	}
	states, _ := engine.PlanState(ctx, o)
	for _, s := range states {
		for _, column := range s.LateColumns {
			all = append(all, refusal{name: s.Operator, column: column})
		}
	}
	return all
}
