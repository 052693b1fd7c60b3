package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/operators/columnar"
)

// planGaps plans the backfill once all splits have their target positions. A rewind replaces all state, so every gap
// that reaches an operator's state at the rewind's time needs --accept-gap.
func (r *rewind) planGaps(ctx context.Context, splits shard.Splits) (err error) {
	if r.backfillPlan, err = newBackfillPlan(ctx, r.past, r.replays, r.backfillOf(r.operators, nil)); err != nil {
		return err
	}
	b := r.backfillPlan
	b.rewinds = true
	b.firstAccepted = func(n *dsl.Node) int64 {
		return b.acceptsAt(n, func(source *dsl.Node) int64 { return r.closedAtTarget(source, splits) })
	}
	for n, retired := range r.retired {
		if was := b.finder.replays[n]; was != nil {
			now := *was
			now.gaps = append(slices.Clip(was.gaps), retired)
			b.finder.replays[n] = &now
		}
	}
	if b.blocked != "" {
		r.refusals = append(r.refusals, b.blocked)
	}
	b.complete(nil)
	for _, n := range r.operators {
		if gaps := b.unreadable(n); len(gaps) > 0 {
			r.refuse(n, "its state cannot be rebuilt, because %s", causeOf(gaps))
			continue
		}
		spares := r.sparesAll(n)
		for _, g := range b.gapsOf(n) {
			if g.givenUp {
				continue
			}
			c := r.requireAcceptGap(g, "")
			if spares {
				c.sparing = append(c.sparing, n.Name)
			} else {
				c.losing = append(c.losing, n.Name)
			}
		}
		if spares {
			delete(b.incomplete, n)
		}
	}
	return nil
}

// sparesAll reports whether the gaps of an operator reach only final windows, which its sinks already have as this file
// would compute them. The operator then loses nothing.
func (r *rewind) sparesAll(n *dsl.Node) bool {
	s := r.backfillPlan.spared[n]
	return s != nil && r.unchanged() && len(r.verdicts) == 0 && r.past.staleReason(n) == "" &&
		!slices.ContainsFunc(r.backfillPlan.gapsOf(n), func(g gap) bool { return g.harms(n, s.Open) })
}

// rewindGap is a gap that needs --accept-gap, with its consequences for the message.
type rewindGap struct {
	gap
	effect          string
	losing, sparing []string // operators; see sparesAll
}

func (g *rewindGap) String() string {
	text := strings.TrimSuffix(g.gap.String()+"; "+g.effect, "; ")
	list := func(names []string) string { return strings.Join(slices.Compact(slices.Clone(names)), ", ") }
	if g.losing != nil {
		text += fmt.Sprintf("; the state of %s needs those rows, and would lose them", list(g.losing))
	}
	if g.sparing != nil {
		text += fmt.Sprintf("; the final windows of %s that have those rows cannot be computed again", list(g.sparing))
	}
	return text
}

// requireAcceptGap records a gap, which refuses the rewind unless the user gives --accept-gap. Gaps with the same cause
// share one entry, which it returns.
func (r *rewind) requireAcceptGap(g gap, effect string) *rewindGap {
	i := slices.IndexFunc(r.gaps, func(named *rewindGap) bool { return named.cause == g.cause })
	if i < 0 {
		i, r.gaps = len(r.gaps), append(r.gaps, &rewindGap{gap: g, effect: effect})
	}
	return r.gaps[i]
}

// allowed reports whether nothing refuses the rewind.
func (r *rewind) allowed() bool {
	return len(r.refusals) == 0 && (len(r.needsConsent()) == 0 || r.policy.AcceptGap)
}

// needsConsent returns all that the rewind needs --accept-gap for.
func (r *rewind) needsConsent() []*rewindGap {
	if r.inexact == nil {
		return r.gaps
	}
	return append(slices.Clip(r.gaps), r.inexact)
}

// closedAtTarget returns the watermark at the end of the backfill for a source: the lowest watermark among its splits,
// limited by the operators in its watermark group.
func (r *rewind) closedAtTarget(source *dsl.Node, splits shard.Splits) int64 {
	least := r.to
	if r.atPoint() { // a point's time is wall-clock time, not event time
		least = columnar.MaxTime
	}
	for _, n := range r.operators {
		if r.plan.Groups[n] == r.plan.Groups[source] {
			least = min(least, r.limit(n))
		}
	}
	if r.atPoint() && !r.plan.IsTableSource(source) {
		return min(least, r.closingWatermark())
	}
	for _, split := range splits[source] {
		at := r.last.Positions.At(source, split.ID)
		if c := r.positions[committed.SplitKey{Source: source.Name, Split: split.ID}]; c != nil {
			at = c.to
		} else if !at.Known {
			at.Watermark = r.last.Positions.InitialWatermark(source, splits)
		}
		least = min(least, at.Watermark)
	}
	return least
}

// hasAllInput reports whether every row that has ever fed a node can be read again.
func (r *rewind) hasAllInput(n *dsl.Node) bool {
	for up := range plan.Feeding(r.plan.Graph, n) {
		if up == nil {
			continue
		}
		_, retired := r.retired[up]
		if read := r.replays.known[up]; retired || r.changed[up] || read != nil && len(read.gaps) > 0 || len(r.last.Provenance.FormerInputs(up)) > 0 {
			return false
		}
	}
	return true
}

// RewindGapError refuses a rewind that needs --accept-gap. In a chain the caller must call FindEarliest, since a time
// has to work for all pipelines.
type RewindGapError struct {
	text     string
	earliest time.Time // zero if no time works
}

func (e *RewindGapError) Error() string {
	text := e.text
	if !e.earliest.IsZero() {
		text += "\nthe earliest time to which a rewind works is " + timeText(e.earliest.UnixMicro()) + " (a rewind goes by the timestamps of a topic's records, not by their event times)"
	}
	return text + "\nto rewind with the input as it is now, add --accept-gap: final windows that lack input stay as they are, but totals, corrected windows and other state lose the missing rows"
}

// FindEarliest searches for the first whole second after the refused time for which works reports true. If it finds
// such a time, the error's text offers it.
func (e *RewindGapError) FindEarliest(asked time.Time, works func(time.Time) bool) {
	refused, working := max(asked.Unix(), 0), time.Now().Unix()
	if working <= refused || !works(time.Unix(working, 0)) {
		return
	}
	for working-refused > 1 {
		if middle := refused + (working-refused)/2; works(time.Unix(middle, 0)) {
			working = middle
		} else {
			refused = middle
		}
	}
	e.earliest = time.Unix(working, 0)
}

// recordGaps makes the epoch that ends the rewind record what the new state lacks. Call it before EndRewind, while the
// epoch still has what the operators had emitted before the rewind.
func (r *rewind) recordGaps() {
	r.backfillPlan.record(r.operators, true)
	r.last.LoseUnread(r.RecoveryScan)
	r.last.Rewinds.KeepCompactions(r.compacted)
	for _, p := range r.rewound {
		r.last.Rewinds.ExpectComplete(p.tp, p.holes, p.end)
		if p.holes.End > 0 && p.removed != columnar.MaxTime {
			r.last.Positions.KeepRemoved(p.source, p.tp, p.removed)
		}
	}
	for _, f := range r.plan.Sources {
		n, gaps := f.Head, []gap(nil)
		if r.plan.SourceTopics(n) != "" || r.positionsOf(n) == nil { // only a source that restarts forgets what it has read
			continue
		}
		if retired, has := r.retired[n]; has {
			gaps = append(gaps, retired)
		}
		if gaps = append(gaps, r.replays.known[n].gaps...); len(gaps) > 0 {
			r.last.Provenance.GiveUpRows(n, reachOf(gaps), r.replays.known[n].unlisted)
		}
	}
	if r.to == columnar.MinTime {
		r.last.Provenance.ClearLosses(slices.DeleteFunc(slices.Clone(r.plan.Graph.Nodes), func(n *dsl.Node) bool { return !r.hasAllInput(n) }))
	}
}
