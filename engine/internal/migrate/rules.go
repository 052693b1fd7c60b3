package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// Releases up to v0.3.0 gave some files another meaning than they have now; see ADR 62. To the planner such a correction
// is an edit, so the planner keeps, converts, rebuilds or refuses the state. The steps in the files rules*.go add what
// the planner cannot know: the edit of the file that keeps the state, and the changes that would otherwise go unnoticed.

// A correction explains a stored layout that no longer fits. A user's edit can look the same, so the advice is worded
// to be true in both cases.
type correction struct {
	explains func(n *dsl.Node, stored statelayout.Layout) bool
	advice   string
}

var corrections = []correction{
	{func(n *dsl.Node, stored statelayout.Layout) bool {
		return gains(n, stored, `"float64`) < 0 && gains(n, stored, `"decimal(`) > 0
	}, "holds a float64 where the file now gives a decimal, as it does for decimals from lists and for literals such as 1 + 0.15; " +
		"to keep the state, put float(...) around that whole key or argument, or around the expression upstream that computes it"},
	{func(n *dsl.Node, stored statelayout.Layout) bool {
		return len(stored.KeyZones) < len(n.Op.StateLayout.KeyZones)
	}, "has keys with times in UTC, and the format debezium now reads times in the pipeline's zone; " + keepUTC},
	{lacksPrefix, "holds objects of a join's right input without the join's prefix, which they now get; " +
		"to keep the state, give each object its former name with a rename behind the join"},
	{func(n *dsl.Node, stored statelayout.Layout) bool {
		return n.PartOf != "" && gains(n, stored, `"collect"`) < 0 && gains(n, stored, `"percentile_disc"`) > 0
	}, "holds a list of the values of percentile_disc, which now stores them in another way; to keep the state, " +
		"write (sort(collect(X)))[greatest(ceil(F * cardinality(collect(X)))::int, 1)] for percentile_disc(F) WITHIN GROUP (ORDER BY X)"},
	{func(n *dsl.Node, stored statelayout.Layout) bool {
		return n.PartOf != "" && strings.Contains(stored.Encode(), ") * float(") && strings.Contains(n.Op.StateLayout.Encode(), "decimal(")
	}, "holds products that were computed as float64, and a rounded product of decimals is now exact; " +
		"to keep the state, write (a::float8 * b)::numeric for each such a * b"},
	{func(n *dsl.Node, stored statelayout.Layout) bool {
		return n.PartOf != "" && gains(n, stored, wallClock) > 0
	}, "holds plain instants, and a timestamp without time zone now follows the clock through daylight saving time; " +
		"to keep the state, compute with timestamptz: remove the casts to timestamp, and write now() for localtimestamp"},
}

const keepUTC = "to keep the state as it is, write format: {debezium: {zone: UTC}} in the source"

// crossCorrections relabels the state that a correction leaves readable, and warns about all other state that a
// correction may have affected.
func crossCorrections(ctx context.Context, p *Pipeline) error {
	for _, stage := range p.Plan.Stages {
		n := stage.Head
		stored, err := p.StoredLayout(ctx, n)
		if err != nil {
			return err
		}
		switch {
		case stored == nil && ranksFirstRows(p, n):
			warnOfState(p, n, "holds the first row of each key as a table, which with expire is now a stream; "+
				"to keep the state, cast the time in the ORDER BY of its row_number, as in ORDER BY at::timestamptz, or write ORDER BY 0 if there is none")
		case stored == nil:
		case !stored.Whole().Equal(n.Op.StateLayout.Whole()):
			crossLayout(p, n, stored.Layout)
		case !p.hadFingerprints() && readsZonedDebezium(p, n):
			markStale(p, n, "an earlier release has read Debezium's times in UTC, so its state mixes rows of two zones")
			warnOfState(p, n, "has Debezium's times in UTC, and later rows have them in the pipeline's zone; "+keepUTC+"; "+recompute(n))
		case hasOtherExpressions(p, n):
			warnOfState(p, n, mixesVersions+recompute(n))
		}
	}
	return nil
}

// crossLayout handles an operator whose stored layout is not its present one.
func crossLayout(p *Pipeline, n *dsl.Node, stored statelayout.Layout) {
	stored, relabelled := relabel(n, stored)
	if relabelled {
		p.SetLayout(n, stored)
	}
	advised := false
	for _, c := range corrections {
		if !stored.Equal(n.Op.StateLayout) && c.explains(n, stored) {
			warnOfState(p, n, c.advice)
			advised = true
		}
	}
	if relabelled && !advised {
		markStale(p, n, "an earlier release has computed its keys or arguments in another way, so its state mixes rows of both versions")
		warnOfState(p, n, mixesVersions+recompute(n))
	}
}

const mixesVersions = "was computed by other expressions than the file has now, because of an edit or of a correction in this release; " +
	"the earlier rows stay as they were computed; "

func recompute(n *dsl.Node) string {
	return "to compute them again if the input is left, run once with --rebuild-state " + writtenName(n)
}

func warnOfState(p *Pipeline, n *dsl.Node, text string) {
	if text = fmt.Sprintf("the state of %s %s", writtenName(n), text); !slices.Contains(p.warnings, text) {
		p.Warn(text)
	}
}

// writtenName returns the name by which the file knows an operator: that of its query or source, if it has one.
func writtenName(n *dsl.Node) string {
	if n.PartOf != "" {
		return n.PartOf
	}
	return strings.TrimSuffix(n.Name, ".table")
}

// markStale records a verdict on an operator, so that --rebuild-state computes its state again.
func markStale(p *Pipeline, n *dsl.Node, reason string) {
	r, kind := p.Record, n.Kind.String()
	if r.Stale == nil {
		r.Stale = committed.Verdicts{}
	}
	if r.Stale[kind] == nil {
		r.Stale[kind] = map[string]committed.Verdict{}
	}
	if _, stale := r.Stale[kind][p.StableName(n)]; !stale {
		r.Stale[kind][p.StableName(n)] = committed.Verdict{Reason: reason}
	}
}

// gains returns how many more times the present layout of n has a text than the stored one.
func gains(n *dsl.Node, stored statelayout.Layout, text string) int {
	return strings.Count(n.Op.StateLayout.Encode(), text) - strings.Count(stored.Encode(), text)
}

// hasOtherExpressions reports whether the expressions of a stream's operator, or before it, have changed since the last epoch.
func hasOtherExpressions(p *Pipeline, n *dsl.Node) bool {
	as := p.StableName(n)
	upstream, mixed := committed.MadeWith(p.Record.UpstreamHashes[as])
	own := cmp.Or(p.Record.Fingerprints, &committed.Fingerprints{}).Expressions[as]
	return !plan.ReadsOnlyTables(n) && !mixed &&
		(upstream != "" && upstream != committed.UpstreamHash(p.Plan.Graph, n) || own != "" && own != committed.OwnExpressions(p.Plan, n))
}

// readsZonedDebezium reports whether n stores rows whose times release 01e7e26 read in UTC, and the file now in its zone.
func readsZonedDebezium(p *Pipeline, n *dsl.Node) bool {
	return !plan.ReadsOnlyTables(n) && slices.ContainsFunc(upstreamOf(p, n), func(source *dsl.Node) bool {
		return source.Kind == dsl.Source && source.Format.Name == "debezium" && !source.Format.Config.Values["zone"].Set &&
			source.FormatZone().String() != time.UTC.String()
	})
}

// lacksPrefix reports whether the stored rows have an object under a name that now has a prefix.
func lacksPrefix(n *dsl.Node, stored statelayout.Layout) bool {
	for i, in := range n.Op.StateLayout.Inputs {
		was := stored.Input(i).Rows
		for _, now := range in.Rows {
			unprefixed := func(c statelayout.Column) bool { return c.Members != nil && strings.HasSuffix(now.Name, c.Name) }
			if now.Members != nil && !slices.Contains(statelayout.Names(was), now.Name) && slices.ContainsFunc(was, unprefixed) {
				return true
			}
		}
	}
	return false
}

// ranksFirstRows reports whether n is a query's dedup that replaces a top of the last epoch.
func ranksFirstRows(p *Pipeline, n *dsl.Node) bool {
	_, hadTop := p.Record.Names[n.Kind.String()][strings.Replace(n.Name, "__first", "__top", 1)]
	return n.PartOf != "" && strings.Contains(n.Name, "__first") && !p.Had(n) && hadTop
}

func upstreamOf(p *Pipeline, n *dsl.Node) []*dsl.Node {
	return plan.UpstreamOf(p.Plan.Graph, []*dsl.Node{n})
}
