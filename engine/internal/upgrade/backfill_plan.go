package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// backfillPlan describes what a backfill reads, and which input it lacks. `millrace plan`, a rebuild, a refresh and a
// rewind all base their decisions on it.
type backfillPlan struct {
	finder *gapFinder
	graph  *backfillGraph
	// firstAccepted returns the earliest event time that an operator accepts when the backfill ends.
	firstAccepted func(*dsl.Node) int64
	rewinds       bool // the pipeline continues where the backfill ends, and emits later results again
	// blocked says why the backfill cannot run, whatever the flags; "" if it can.
	blocked string

	// Set by complete:
	starts     map[committed.SplitKey]int64            // the first offset that the backfill reads of each partition
	spared     map[*dsl.Node]*plan.Spared              // the spared windows of each windowed operator; nil if it has none
	incomplete map[*dsl.Node][]gap                     // the result of gapsOf for each computed operator
	journals   map[string]map[string]*arrivals.Journal // see findJournals
}

// planRebuild plans the backfill that computes the state of some operators. If the replay has a gap, an operator that
// has stored its input keeps those rows, even if a complete replay would give other rows.
func (p *planner) planRebuild(ctx context.Context, rebuilt, reloaded []*dsl.Node) (*backfillPlan, error) {
	b, err := p.planBackfill(ctx, p.backfillOf(rebuilt, reloaded).withOpenOnly(p.reopening))
	if err != nil {
		return nil, err
	}
	var sources, openOnly []*dsl.Node
	for _, n := range slices.Concat(rebuilt, reloaded) {
		if p.past.lacksFinals(n) && slices.ContainsFunc(b.gapsOf(n), func(g gap) bool { return !p.past.onlyForgotten(n, g) }) {
			openOnly = append(openOnly, n)
		}
	}
	for _, n := range rebuilt {
		if len(b.gapsOf(n))+len(b.unreadable(n)) > 0 && !b.replaysKeptRows(n) {
			sources = union(sources, plan.SourcesOf(b.graph.node(n)))
		}
	}
	if sources == nil && openOnly == nil {
		return b, nil
	}
	return p.planBackfill(ctx, b.graph.avoidingReplayOf(sources...).withOpenOnly(openOnly))
}

// planBackfill plans a backfill that ends at the positions of the last epoch.
func (p *planner) planBackfill(ctx context.Context, graph *backfillGraph) (*backfillPlan, error) {
	b, err := newBackfillPlan(ctx, p.past, p.replays, graph)
	if err != nil {
		return nil, err
	}
	b.firstAccepted = func(n *dsl.Node) int64 {
		if at, known := p.last.Operators.EmittedBy(n); known {
			return at
		}
		if slices.Contains(graph.reloaded, n) && n.Op.Timing != nil && plan.Windowed(n) { // no replay shows how far its input has come
			return committed.Accepts(n, p.past.highestEventTime(n))
		}
		at := b.acceptsAt(n, func(source *dsl.Node) int64 { return b.finder.replays[source].watermark })
		if at == columnar.MaxTime && n.Op.Timing != nil { // no file is left to give a watermark, but the newest windows are open
			return committed.Accepts(n, p.past.highestKnownEventTime(n))
		}
		return at
	}
	if p.atLeastOnce {
		b.blocked = "the pipeline has no transactions"
	}
	return b, nil
}

func newBackfillPlan(ctx context.Context, past past, replays *replays, graph *backfillGraph) (*backfillPlan, error) {
	f := &gapFinder{past: past, graph: graph, replays: map[*dsl.Node]*replay{}, found: map[*dsl.Node][]gap{}}
	b := &backfillPlan{finder: f, graph: graph}
	for _, n := range graph.sources() {
		r, err := replays.of(ctx, n)
		if err != nil {
			return nil, err
		}
		f.replays[n] = r
		if r.Changed && feedsTable(past.plan.Graph, n, graph.operators) {
			b.blocked = fmt.Sprintf("the file of source %s has changed since it was read (run the previous version of the pipeline once more first)", n.Name)
		}
	}
	return b, nil
}

// acceptsAt returns the earliest event time that an operator accepts once each replayed source has reached
// watermarkOf(source).
func (b *backfillPlan) acceptsAt(n *dsl.Node, watermarkOf func(source *dsl.Node) int64) int64 {
	if plan.DropsFinalWindows(n) {
		return leastOfWindows(n, b.firstAccepted)
	}
	if n.Op.Timing == nil {
		return columnar.MinTime
	}
	least, held := columnar.MaxTime, int64(0)
	for up := range plan.Feeding(b.finder.past.plan.Graph, n) {
		switch {
		case up == nil || up == n:
		case b.finder.replays[up] != nil && (!b.finder.past.plan.IsTableSource(up) || b.finder.past.plan.JoinsByTime(up) && !up.Source.Whole):
			least = min(least, watermarkOf(up))
		case up.Kind == dsl.Operator && up.Op.Timing != nil:
			held = eventtime.Add(held, up.Op.Timing.Hold)
		}
	}
	return committed.Accepts(n, eventtime.Sub(least, held))
}

// gapsOf returns the gaps that leave the state of an operator incomplete.
func (b *backfillPlan) gapsOf(n *dsl.Node) []gap {
	return slices.DeleteFunc(b.allGapsOf(n), func(g gap) bool { return !g.harms(n, b.firstAccepted(n)) })
}

// allGapsOf returns all gaps in an operator's input. Unlike gapsOf, it includes gaps that reach only final results.
func (b *backfillPlan) allGapsOf(n *dsl.Node) []gap {
	return slices.Clone(b.finder.inputGaps(b.graph.node(n)))
}

// unreadable returns the gaps of an operator whose sources the backfill cannot even open.
func (b *backfillPlan) unreadable(n *dsl.Node) []gap {
	return slices.DeleteFunc(b.allGapsOf(n), func(g gap) bool { return !g.unreadable })
}

// complete computes everything that the plan needs from the last epoch, since that epoch changes while the plan is
// carried out. whole lists the operators whose final results are needed too.
func (b *backfillPlan) complete(whole []*dsl.Node) {
	b.starts, b.spared = b.findStarts(whole), b.findSpared()
	b.journals = b.findJournals()
	b.incomplete = map[*dsl.Node][]gap{}
	for _, n := range b.graph.operators {
		b.incomplete[n] = b.gapsOf(n)
	}
}

// findSpared returns the spared windows of each windowed operator in the graph: the final windows that a gap reaches,
// which the backfill must neither emit again nor delete.
func (b *backfillPlan) findSpared() map[*dsl.Node]*plan.Spared {
	all, last := map[*dsl.Node]*plan.Spared{}, b.finder.past.last
	for _, node := range b.graph.nodes {
		n := b.graph.original(node)
		if n.ByWindow != nil && len(b.finder.inputGaps(node)) == 0 && b.graph.computes(n) {
			all[n] = nil
		}
		if !plan.Windowed(n) && !b.finder.past.lacksFinals(n) {
			continue
		}
		s := plan.Spared{Complete: firstComplete(n, reachOf(b.finder.inputGaps(node))), Open: b.finalUntil(n)}
		keeps := !slices.Contains(b.graph.operators, n) // operators downstream may still lack the windows that were spared earlier
		if n.ByWindow != nil {                          // operators downstream have their own record of spared windows
			keeps = (keeps || b.graph.skipsFinals(n)) && s.Open > b.firstAccepted(n)
			for _, table := range plan.Origins(n) {
				if upstream := all[table]; upstream != nil {
					s.Complete = max(s.Complete, upstream.Before())
				}
			}
		}
		if was, had := last.Provenance.Spared(n); had { // a rewind may have opened the spared windows again
			s.Open = max(s.Open, was.Open)
			if keeps {
				s.Complete = max(s.Complete, was.Complete)
			}
		}
		all[n] = nil
		if s.Before() != columnar.MinTime {
			all[n] = &s
		}
	}
	return all
}

// finalUntil returns an event time. The operator's windows that have ended by that time are final in its sinks.
func (b *backfillPlan) finalUntil(n *dsl.Node) int64 {
	last := b.finder.past.last
	if n.ByWindow != nil {
		return max(firstOpen(last, n), leastOfWindows(n, b.finalUntil))
	}
	until, known := last.Operators.EmittedBy(n)
	if !known && b.graph.feeds[n] == nil { // the operator does not run in the backfill
		return columnar.MinTime
	}
	if !known {
		until = b.firstAccepted(n)
	}
	if until == columnar.MaxTime { // no input is left to give a watermark, but windows without a row yet are not final
		until = committed.Accepts(n, b.finder.past.highestKnownEventTime(n))
	}
	flushed := last.Sinks.HasLedgers && !b.finder.past.plan.FeedsStreamSink(n) // which gets no open window
	if highest := b.finder.past.highestEventTime(n); slices.Contains(b.graph.operators, n) && flushed && highest != columnar.MaxTime {
		// The oldest of several files holds later windows open, but the end of the input has emitted them.
		until = max(until, committed.Accepts(n, highest))
	}
	if was, had := last.Provenance.Spared(n); had {
		until = max(until, was.Open)
	}
	return until
}

// findStarts returns where each partition's replay begins: after the rows that reach no open window.
func (b *backfillPlan) findStarts(whole []*dsl.Node) map[committed.SplitKey]int64 {
	needed, starts := b.neededFrom(whole), map[committed.SplitKey]int64{}
	_, allErrors := needed[nil]
	for source, r := range b.finder.replays {
		for _, p := range r.partitions {
			from := p.end
			if allErrors || b.finder.past.plan.IsTableSource(source) {
				from = p.first()
			} else if needed[source] != columnar.MaxTime {
				from = min(max(p.first(), b.finder.past.last.Positions.OffsetBelow(source, p.tp, needed[source])), p.end)
			}
			starts[committed.SplitKey{Source: source.Name, Split: p.split.ID}] = from
		}
	}
	return starts
}

// neededFrom returns, for each node of the graph, the earliest event time of the rows that it must emit.
func (b *backfillPlan) neededFrom(whole []*dsl.Node) map[*dsl.Node]int64 {
	needed := map[*dsl.Node]int64{}
	need := func(node *dsl.Node, t int64) {
		if was, has := needed[node]; !has || t < was {
			needed[node] = t
		}
	}
	for _, n := range whole {
		need(b.graph.node(n), columnar.MinTime)
	}
	for _, n := range b.graph.operators {
		if rowsAffectLaterResults(n) {
			need(b.graph.node(n), b.firstAccepted(n))
		} else {
			need(b.graph.node(n), columnar.MaxTime)
		}
	}
	for _, node := range slices.Backward(b.graph.nodes) {
		for _, e := range slices.Concat(node.Inputs...) {
			switch t, wanted := needed[node]; {
			case !wanted:
			case plan.CarriesRejected(e) || plan.IsTable(e):
				need(e.From, columnar.MinTime)
			default:
				need(e.From, firstNeeded(node, t))
			}
		}
	}
	return needed
}

// reads returns what the backfill can read of each source.
func (b *backfillPlan) reads() (all []Reread) {
	for _, n := range b.graph.sources() {
		all = append(all, b.finder.replays[n].Reread)
	}
	return all
}

// describeReads returns the input of a rebuild in words.
func describeReads(reads []Reread) string {
	if len(reads) == 0 {
		return "its tables from their state"
	}
	var texts []string
	for _, r := range reads {
		texts = append(texts, r.String())
	}
	return strings.Join(texts, ", and ")
}

// record makes the next epoch record which input the new state of the operators was computed from, and what that state
// lacks. accepted is set if the user has accepted that loss.
func (b *backfillPlan) record(operators []*dsl.Node, accepted bool) {
	last := b.finder.past.last
	for n, s := range b.spared {
		last.Provenance.Spare(n, s)
	}
	last.Provenance.EndLosses(operators, b.writesAgain)
	for _, n := range operators {
		if gaps := b.incomplete[n]; len(gaps) > 0 && !followsOnly(n) {
			loss := lossOf(last, n, n, gaps)
			loss.Accepted = accepted && !slices.Contains(b.graph.reloaded, n)
			last.Provenance.AddLoss(n, loss)
		}
	}
	for _, n := range operators {
		last.Provenance.GiveUpInputs(n, func(in committed.Input) bool {
			inputs := b.graph.node(n).Inputs
			if in.Index != committed.AnyInput {
				inputs = inputs[min(in.Index, len(inputs)-1):][:1]
			}
			return slices.Contains(b.graph.reloaded, n) || b.finder.isReplayed(slices.Concat(inputs...)...)
		})
	}
}

// writesAgain returns the earliest start of the windows that an operator's sinks get again, or MaxTime if they get
// none.
func (b *backfillPlan) writesAgain(n *dsl.Node) int64 {
	from := columnar.MinTime
	if b.rewinds {
		from = firstNeeded(n, b.firstAccepted(n))
		if plan.TimingOf(n).Reach == 0 { // the starts of its windows are unknown
			from = b.firstAccepted(n)
		}
	} else if n.Table == nil {
		from = columnar.MaxTime
	}
	if s := b.spared[n]; s != nil {
		from = max(from, s.Before())
	}
	return from
}

// reindex replaces a partition's index of event times with the backfill's index, if the backfill has read the whole
// partition.
func (b *backfillPlan) reindex(backfill *committed.Epoch) {
	for source, r := range b.finder.replays {
		for _, p := range r.partitions {
			if b.starts[committed.SplitKey{Source: source.Name, Split: p.split.ID}] == p.origin && p.holes.End == 0 {
				b.finder.past.last.Positions.Reindex(source, p.tp, &backfill.Positions)
			}
		}
	}
}

// followsOnly reports whether an operator reads only tables that keep all their rows. Such an operator lacks only what
// those tables lack, and needs no recorded loss of its own.
func followsOnly(n *dsl.Node) bool {
	return plan.ReadsOnlyTables(n) && !slices.ContainsFunc(plan.Origins(n), func(table *dsl.Node) bool { return !plan.KeepsAllRows(table) })
}

func causeOf(gaps []gap) string {
	var causes []string
	for _, g := range gaps {
		if !slices.Contains(causes, g.cause) {
			causes = append(causes, g.cause)
		}
	}
	return strings.Join(causes, ", and ")
}
