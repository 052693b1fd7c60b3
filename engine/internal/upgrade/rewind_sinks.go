package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/copies"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planSinkEffects decides what the workers must do for each sink after a rewind.
func (r *rewind) planSinkEffects(ctx context.Context) {
	for _, n := range r.plan.Graph.Nodes {
		if n.Kind != dsl.Sink {
			continue
		}
		effect := streamEffect(n)
		if n.Table != nil {
			effect = r.planTableSink(ctx, r.sinkChange(n, nil))
		} else if n.Sink.Topic != "" {
			r.repeating = append(r.repeating, n)
		}
		if readers := r.readersOfSink(n); readers != nil {
			effect += "; the old records are skipped by " + strings.Join(readers, ", ")
		}
		box := r.Recorded.Epoch.Outboxes[r.last.Names.Of(n)]
		v := r.verdicts[n]
		if v.Reason != "" && (listsRows(n) || r.to == columnar.MinTime) {
			r.restarted = append(r.restarted, n)
			effect += "; it then continues although " + v.Reason
		}
		if backlog, waits := box.Backlog(); waits && !v.Broken {
			effect += fmt.Sprintf("; %s for delivery before that", rowsWait(backlog.Rows))
		}
		r.addEffect(dsl.Sink, n.Name, effect)
	}
}

func streamEffect(sink *dsl.Node) string {
	what := "results"
	if slices.ContainsFunc(sink.Inputs[0], plan.CarriesRejected) {
		what = "failed or late rows"
	}
	if sink.MaxAge > 0 {
		what += " of the last " + spec.DurationText(sink.MaxAge) + " (max_age)"
	}
	switch {
	case copies.SourceOf(sink) != nil:
		return "its tables continue to follow the source, and get no duplicates"
	case sink.Forwards != nil:
		return fmt.Sprintf("records are forwarded again to %s, which keeps the old ones: it gets duplicates", targetText(sink))
	case len(sink.Key) > 0 && sink.Sink.Topic != "":
		return fmt.Sprintf("%s are appended again to %s, under their keys: consumers get duplicates", what, targetText(sink))
	case len(sink.Key) > 0:
		return fmt.Sprintf("%s are written again to %s, under their keys: a target that upserts replaces them, any other gets duplicates", what, targetText(sink))
	}
	return fmt.Sprintf("%s are appended again to %s, which keeps the old ones: it gets duplicates", what, targetText(sink))
}

func targetText(sink *dsl.Node) string {
	switch {
	case sink.Sink.Topic != "":
		return "topic " + sink.Sink.Topic
	case sink.Sink.Target != "":
		return sink.Sink.Target
	}
	return "its target"
}

// planTableSink plans the refresh that makes a target hold the table as the rewind leaves it. Without it, a row that
// the workers change and change back within an epoch would keep its value from before the rewind.
func (r *rewind) planTableSink(ctx context.Context, c *sinkChange) (effect string) {
	n, shared := c.sink, r.plan.SharesTarget(c.sink)
	if !listsRows(n) {
		if !plan.DropsFinalWindows(c.table) && r.canEmptyTarget(ctx, c) {
			return r.planEmptying(n)
		}
		if !c.isNew && c.was.Rows == committed.Refreshing && c.was.Keys == c.now.Keys { // as after an earlier rewind
			r.refreshes = append(r.refreshes, func() { r.last.Fingerprints.BeginRefresh(n, c.was.Sweep) })
		} else if plan.Keyed(c.table) && (c.isNew || c.was != c.now) {
			r.refuse(n, "%s, and %s does not keep all of its rows; first run this file, which says what to do about that, and then rewind", c.reason(), c.table.Name)
		}
		if plan.DropsFinalWindows(c.table) {
			return r.planOpenWindows(n)
		}
		if n.Sink.Topic != "" && !shared && n.Dating.Holder == c.table {
			r.repeating = append(r.repeating, n)
			return "the windows that are open at that time, and all later ones, are written again to " + targetText(n) + "; rows that the pipeline no longer produces stay there"
		}
		return "the rows that change after that time are written again to " + targetText(n) + "; rows that the pipeline no longer produces stay there"
	}
	effect = "all rows in " + targetText(n) + " go back to their values of that time, and then forward again"
	asOf := "as of that time"
	if comesFromSnapshots(r.plan, c.table) {
		effect, asOf = "all rows in "+targetText(n)+" are written again with their present values", "as it is now"
	}
	const staying = "; keys that are new since stay, even if the pipeline no longer produces them"
	mark := func() { delete(r.last.Fingerprints.Next.Targets, r.last.Names.TargetID(n)) } // the workers then treat the target as new
	switch {
	case c.isNew:
		effect = targetText(n) + " gets the table " + asOf + ", and then its changes"
	case r.plan.ListsOwnKeys(n):
		mark = func() { r.last.Fingerprints.BeginRefresh(n, true) }
		effect += "; every other key is deleted until it appears again, also one that something else has written"
		if column, _ := n.WindowKey(); column != "" && !n.TakesCorrections && !r.hasAllInput(n) {
			effect += ", except final windows whose input is gone"
		}
	case c.was.Keys != c.now.Keys || c.was.Sweep:
		r.refuse(n, "its target holds rows of another table or key, and cannot list them; give it %s", newTargetFor(r.past, n))
	case shared:
		effect += staying
	default:
		mark = func() { r.last.Fingerprints.BeginRefresh(n, false) }
		effect += staying
	}
	r.refreshes = append(r.refreshes, mark)
	return effect
}

// planEmptying is planTableSink for a target whose keys are all deleted, so that no edit of its table or key matters.
func (r *rewind) planEmptying(sink *dsl.Node) (effect string) {
	r.refreshes = append(r.refreshes, func() { r.last.Fingerprints.BeginRefresh(sink, true) })
	if sink.Sink.Topic != "" && r.readsAllAgain([]*dsl.Node{sink}) { // the mark shows queries that all earlier records are outdated
		r.repeating = append(r.repeating, sink)
	}
	return "every key in " + targetText(sink) + " is deleted until it appears again, also one that something else has written"
}

// planOpenWindows is planTableSink for an operator that forgets final windows.
func (r *rewind) planOpenWindows(sink *dsl.Node) (effect string) {
	r.refreshes = append(r.refreshes, func() { r.last.Sinks.Reopen(reopenedAs(r.last, sink)) })
	effect = "the windows that are open at that time, and all later ones, are written again to " + targetText(sink)
	if !sweepsOpenWindows(r.plan, sink) {
		return effect + "; rows that the pipeline no longer produces stay there"
	}
	effect += "; their other keys are deleted until they appear again"
	if !r.hasAllInput(sink) {
		effect += ", except final windows whose input is gone"
	}
	return effect
}

// canEmptyTarget reports whether the workers can delete all keys from the target of a table that does not keep its
// rows, such as closed windows. The target is their only copy, so all their input must be read again.
func (r *rewind) canEmptyTarget(ctx context.Context, c *sinkChange) bool {
	if r.to != columnar.MinTime || !plan.Keyed(c.table) || !r.hasAllInput(c.table) || !r.plan.ListsOwnKeys(c.sink) {
		return false
	}
	return !r.atLeastOnce && r.shard.Rights.CheckSweeps(ctx, []*dsl.Node{c.sink}) == nil // or the workers would refuse the refresh
}

// listsRows reports whether a sink gets a table whose state has all its rows, so that a scan can refresh the sink.
func listsRows(sink *dsl.Node) bool {
	if sink.Table == nil {
		return false
	}
	table := plan.PathTo(sink.Inputs[0][0]).Origin
	return plan.Keyed(table) && plan.KeepsAllRows(table)
}

// SweptTopics returns the sinks' topics that the workers read after a rewind, to find the keys to delete.
func SweptTopics(p *plan.Plan) (topics []string) {
	for _, n := range p.TableSinks() {
		if n.Sink.Topic != "" && (listsRows(n) || sweepsOpenWindows(p, n)) && !p.SharesTarget(n) {
			topics = append(topics, n.Sink.Topic)
		}
	}
	return topics
}
