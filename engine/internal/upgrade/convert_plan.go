package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// An aggregate keeps separate state for each call, that is, for each aggregate function with its arguments. If only the
// calls were edited, a conversion copies the state into the new layout, so the calls that stay need no input. A rebuild
// replaces the conversion only if the user asks for it, and the rebuild loses nothing.

// conversion is the plan for one aggregate.
type conversion struct {
	node   *dsl.Node
	stored statelayout.Stored
	edit   operator.CallEdit
	added  []operator.Call // the new calls, which lack earlier rows unless a replay supplies them

	// The rest concerns the added calls.
	replay   *backfillPlan // nil if no input can be read again
	cause    string        // why the added calls lack rows
	reach    int64         // the highest event time that the replay lacks
	highest  int64         // the highest event time of all rows read so far
	sameRows bool          // see operator.Conversion

	// irreplaceable says why a replay could not compute the values of the stored calls again; "" if it could.
	irreplaceable string
}

// conversionOf returns the conversion that an operator's state needs, or nil if it needs none or allows none.
func conversionOf(p *planner, n *dsl.Node) *conversion {
	stored, calls := p.stored[p.last.Names.Of(n)], operator.CallStateOf(n.Op)
	switch {
	case calls == nil || stored == nil || stored.layout == nil || whyUnreadable(n.Op, stored.layout) == "":
		return nil
	case p.past.isNew(n) || len(p.Changelog.Lost) > 0 || hasFormerWindows(p.past, n) || p.past.needsForgottenWindows(n):
		return nil
	case stored.entries() == 0 && !plan.IsWindowTable(n) && p.unfitHolders(n) == nil: // no earlier result remains anywhere
		return nil
	}
	c := &conversion{node: n, stored: *stored.layout, edit: calls.EditOf(*stored.layout)}
	if c.edit == nil {
		return nil
	}
	if stored.entries() > 0 || mayHaveFinalWindows(p.past, n) || p.unfitHolders(n) != nil {
		c.added = c.edit.Added()
	}
	if lack := p.lacks[n]; lack != nil && !lack.Optional && len(c.unplanned()) == 0 {
		return nil
	}
	return c
}

// mayHaveFinalWindows reports whether a table can have rows that only its sinks and readers still hold.
func mayHaveFinalWindows(p past, n *dsl.Node) bool {
	return plan.DropsFinalWindows(n) || plan.IsWindowTable(n) && p.hadInput(n)
}

// hasFormerWindows reports whether windows with the bounds of an earlier grid may still be open. Only an operator with
// the same state layout can recognize them.
func hasFormerWindows(p past, n *dsl.Node) bool {
	latest, recorded := p.recorded.Epoch.FormerGrids[p.last.Names.Of(n)]
	open, known := p.last.Operators.EmittedBy(n)
	return recorded && (!known || open <= eventtime.Add(latest, 2*n.Op.Timing.Reach))
}

// unplanned returns the added calls whose columns do not allow null yet.
func (c *conversion) unplanned() []operator.Call {
	return slices.DeleteFunc(slices.Clone(c.added), func(call operator.Call) bool { return call.Late != "" })
}

// columns returns the sorted names of the added calls' columns.
func (c *conversion) columns() (names []string) {
	for _, call := range c.added {
		names = append(names, call.Entries...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *conversion) reason() string {
	if columns := c.columns(); len(columns) > 0 {
		return "its state has no values for " + strings.Join(columns, ", ")
	}
	return "its columns have changed" // by an edit, or by a correction in a new release
}

// former returns the operator with the expressions that it had in the last epoch. It accepts a nil receiver.
func (c *conversion) former(n *dsl.Node) *dsl.Node {
	if c == nil {
		return n
	}
	node, op := *n, *n.Op
	op.Notes = c.edit.FormerNotes()
	node.Op = &op
	return &node
}

// planConversion plans the conversion of an aggregate. It reports false if the operator is not converted, and the
// caller must treat it like any other unfit operator. requested is set if the flags ask for a rebuild.
func (r *rebuildPlanner) planConversion(ctx context.Context, s *OperatorState, requested bool) (bool, error) {
	p, n := r.p, s.node
	adds := len(s.conversion.added) > 0
	isReloaded := func(table *dsl.Node) bool { return slices.Contains(r.reloaded, table) }
	if adds && !requested && p.policy.drops(s.Operator) || slices.ContainsFunc(plan.Origins(n), isReloaded) {
		return false, nil
	}
	requested = requested || s.Entries == 0 && slices.ContainsFunc(p.unfitHolders(n), p.rebuildRequested)
	needsNulls, err := r.holderNeedsNulls(ctx, s.conversion)
	if err != nil {
		return false, err
	}
	if adds && s.Entries == 0 && !needsNulls && !mayHaveFinalWindows(p.past, n) { // no group and no buffered row would lack the added calls
		adds, s.conversion.added = false, nil
	}
	if (adds || requested) && !needsNulls && (s.Entries > 0 || plan.IsWindowTable(n)) {
		u, err := r.unitOf(ctx, n)
		if err != nil {
			return false, err
		}
		// Prefer a conversion if a sink cannot be rebuilt in place, unless the conversion would give nulls where a
		// rebuild gives values.
		spares := unreplaceableSink(p, p.plan.KeyedFrom(u.members...)) != nil && (!adds || replaysSameRows(p, n))
		if u.blocked == "" && len(u.lost)+len(u.lacking) == 0 && !spares {
			return false, nil
		}
	}
	if adds || s.discard.replaced {
		if err := r.planReplay(ctx, s.conversion); err != nil {
			return false, err
		}
	}
	if !adds {
		s.conversion.replay = nil
	} else if s.conversion.replay == nil && len(n.TableInputs()) > 0 { // its table will retract rows
		return false, nil
	}
	s.incomplete = s.conversion.irreplaceable != ""
	s.Fate, s.converted = StateMigrated, true
	describeConversion(p, s, requested)
	return true, nil
}

// planReplay plans the backfill that gives the added calls the input that is left.
func (r *rebuildPlanner) planReplay(ctx context.Context, c *conversion) error {
	p, n := r.p, c.node
	upstream := plan.Feeding(p.plan.Graph, n)
	among := func(nodes []*dsl.Node) []*dsl.Node {
		return slices.DeleteFunc(slices.Clone(nodes), func(other *dsl.Node) bool { return !upstream[other] })
	}
	b, err := p.planBackfill(ctx, p.backfillOf(append(among(r.rebuilt), n), among(r.reloaded)))
	if err != nil {
		return err
	}
	gaps := slices.DeleteFunc(b.allGapsOf(n), func(g gap) bool { return g.givenUp })
	c.replay, c.cause = nil, cmp.Or(b.blocked, causeOf(gaps))
	c.reach, c.highest = reachOf(gaps), p.past.highestEventTime(n)
	harmless := func(g gap) bool { return g.givenUp || p.past.onlyForgotten(n, g) }
	c.irreplaceable = cmp.Or(b.blocked, describeGaps(slices.DeleteFunc(b.gapsOf(n), harmless)))
	if differs := whyRowsDiffer(p.past, n); differs != "" && plan.Windowed(n) { // the new columns would not match the others
		c.reach, c.cause = max(c.reach, c.highest), strings.TrimPrefix(c.cause+", and "+differs, ", and ")
	}
	if snapshots := snapshotsOf(b.graph); len(snapshots) > 0 {
		c.cause = fmt.Sprintf("source %s cannot be read as it was", snapshots[0].Name)
	} else if b.blocked == "" && len(b.unreadable(n)) == 0 {
		c.replay, c.sameRows = b, replaysSameRows(p, n) && !slices.ContainsFunc(gaps, func(g gap) bool { return g.atOrigin })
	}
	return nil
}

// whyRowsDiffer returns why a replay would give an operator other rows than it has had, or "".
func whyRowsDiffer(p past, n *dsl.Node) string {
	for _, up := range plan.UpstreamOf(p.plan.Graph, []*dsl.Node{n}) {
		if up != n && up.Kind == dsl.Operator && (up.Op.Lookup || callsService(up)) {
			return up.Name + " would give today's answers for earlier rows"
		}
	}
	if p.staleReason(n) != "" {
		return "earlier rows would pass the present file"
	}
	return ""
}

// replaysSameRows reports whether a replay gives an operator only rows that it has had, with the same values.
func replaysSameRows(p *planner, n *dsl.Node) bool {
	for up := range plan.Feeding(p.plan.Graph, n) {
		if up == nil || up != n && up.Kind == dsl.Operator && (plan.Keyed(up) || up.Op.Class != operators.Exact) {
			return false
		}
	}
	lacksRows := slices.ContainsFunc(p.last.Provenance.Losses(n), func(l committed.StateLoss) bool { return l.Columns == nil })
	return p.Recorded.Epoch.UpstreamHashes[p.last.Names.Of(n)] != "" && p.past.staleReason(n) == "" && !lacksRows && !p.LostRows
}

// These texts tell the user what becomes of a column that is added when some input is gone.
const (
	withoutConsent = "groups that lack rows have null there, unless you add --accept-gap"
	withConsent    = "a new column counts only the rows that are left, and most functions are null in a group with none; one that combines several functions is null in groups that lack rows"
)

// describeConversion completes the plan of an operator that is converted, which is refused if it needs a flag.
func describeConversion(p *planner, s *OperatorState, requested bool) {
	c := s.conversion
	if s.discard.replaced && s.Entries > 0 && c.irreplaceable != "" && !p.policy.AcceptGap && !p.policy.drops(s.Operator) {
		refuseDiscard(p, s)
		return
	}
	if len(c.added) == 0 {
		s.Reason = c.reason() + ", and those that stay keep their values"
		doubt := p.past.staleReason(s.node)
		if doubt == "" && s.follows && s.Entries > 0 { // staleReason misses another function of the same argument upstream
			doubt = "it cannot be rebuilt with the operator upstream, so it keeps that operator's earlier results"
		}
		if doubt != "" {
			s.Reason += "; " + doubt
			s.warn = requested
		}
		return
	}
	lacking := withoutConsent
	if p.policy.AcceptGap {
		lacking = withConsent
	}
	outcome, reads := "the other columns keep their values, no result is deleted, and "+lacking, "no input"
	if c.replay != nil {
		s.Reads = c.replay.reads()
		reads = describeReads(s.Reads)
	}
	s.Reason, s.LateColumns = c.reason(), c.columns()
	if c.cause != "" {
		s.Reason += ", and " + cmp.Or(c.gaps(), c.cause)
	}
	if requested {
		s.Reason, s.warn = fmt.Sprintf("%s; the run reads %s; %s", s.Reason, reads, outcome), true
		return
	}
	s.Fate, s.Refused = StateRebuilt, true
	s.Remedy = fmt.Sprintf("run with --rebuild-state %s to read %s, after which %s; or %s", s.Operator, reads, outcome, p.keepStateRemedy())
}

// refuseDiscard refuses a run that would replace stored values which the previous version of the file could not compute
// again.
func refuseDiscard(p *planner, s *OperatorState) {
	c := s.conversion
	s.Fate, s.Refused = StateRebuilt, true
	s.Reason = "the edit replaces values that cannot be computed again, because " + c.irreplaceable
	s.LateColumns = c.columns()
	outcome := "the other columns keep their values, and no result is deleted"
	if len(c.added) > 0 {
		outcome += "; " + withConsent
	}
	reads := "no input"
	if c.replay != nil && len(c.added) > 0 {
		s.Reads = c.replay.reads()
		reads = describeReads(s.Reads)
	}
	s.Remedy = fmt.Sprintf("to keep them, leave those functions and the types of their arguments as they were (a map before it can convert a column back), and add the new ones as further columns; "+
		"to discard them, run with --rebuild-state %s --accept-gap to read %s, after which %s; or %s", s.Operator, reads, outcome, p.keepStateRemedy())
}

// explainOtherColumns adds a note to the plan if rebuilding an aggregate with edited columns can also change the values
// of its unedited columns. It reports whether it has added the note.
func explainOtherColumns(p past, s *OperatorState) (noted bool) {
	if s.conversion == nil {
		return false
	}
	differs := whyRowsDiffer(p, s.node)
	if differs != "" {
		s.Reason += "; a rebuild can change its other columns too, since " + differs
	}
	return differs != ""
}

// gaps describes the input that the replay lacks.
func (c *conversion) gaps() string {
	if c.replay == nil {
		return ""
	}
	return describeGaps(c.replay.allGapsOf(c.node))
}

// followsRequestedColumns reports whether an operator reads a table that is converted at the user's request.
func (r *rebuildPlanner) followsRequestedColumns(n *dsl.Node) bool {
	return !r.p.policy.drops(n.Name) && slices.ContainsFunc(r.convertedOrigins(n), r.p.rebuildRequested)
}

func (r *rebuildPlanner) convertedOrigins(n *dsl.Node) []*dsl.Node {
	return slices.DeleteFunc(plan.Origins(n), func(table *dsl.Node) bool { return r.states[table] == nil || !r.states[table].converted })
}

// followsColumns reports whether an operator is rebuilt without a flag of its own, because it holds rows of a table
// whose columns were edited. Unless a flag names that table or an operator downstream, the rebuild must read no input
// and lose nothing.
func (r *rebuildPlanner) followsColumns(s *OperatorState, u *rebuildUnit) bool {
	if s.change != unfit || s.conversion != nil || len(r.convertedOrigins(s.node)) == 0 {
		return false
	}
	if r.followsEditedColumns(s.node) && r.readerDecided(s.node) { // the flag for the operator downstream asks for the replay
		return true
	}
	return r.followsRequestedColumns(s.node) || r.p.past.existed(s.node) && len(u.reads())+len(u.lost) == 0
}

// adaptToColumns updates c if the columns of the sink's table were edited. It reports whether the sink must get only
// the open windows again: its final windows keep the columns that they were written with.
func (c *sinkChange) adaptToColumns(p *planner, operators []OperatorState) (reopens bool) {
	i := slices.IndexFunc(operators, func(s OperatorState) bool { return s.node == c.table && s.converted })
	follows := slices.Contains(p.reopening, c.table)
	if c.isNew || c.rebuilt && !follows || c.lost {
		return false
	}
	if i >= 0 {
		converted := operators[i].conversion
		c.edited = converted.edit.ChangesResults()
		if c.was.Keys == p.last.Fingerprints.KeysUnder(c.sink, converted.stored.Encode()) {
			c.was.Keys = c.now.Keys
		}
	}
	edited := i >= 0 || follows || p.last.Fingerprints.RearrangesColumns(c.table, c.sink) && !p.refreshRequested(c)
	intact := c.was.Keys == c.now.Keys && c.was.Rows != committed.Refreshing && !c.discarded && !c.trimmed && c.verdict == ""
	return edited && intact && plan.IsWindowTable(c.table)
}

// onlyColumns returns the edit of a rebuilt table's columns, if nothing else calls for the refresh of its sink.
func (c *sinkChange) onlyColumns(p *planner, operators []OperatorState) *conversion {
	i := slices.IndexFunc(operators, func(s OperatorState) bool { return s.node == c.table && s.conversion != nil })
	if i < 0 || c.isNew || c.discarded || c.trimmed || c.verdict != "" || p.past.staleReason(c.table) != "" {
		return nil
	}
	edit := operators[i].conversion
	direct := !slices.ContainsFunc(plan.PathTo(c.sink.Inputs[0][0]).Edges[1:], func(e dsl.Edge) bool { return !strings.HasPrefix(e.From.Name, c.table.Name+".") })
	if !direct || c.was.Rows == committed.Refreshing || c.was.Keys != p.last.Fingerprints.KeysUnder(c.sink, edit.stored.Encode()) {
		return nil
	}
	return edit
}

// planReopening returns the plan of a sink that gets only the open windows of its table.
func planReopening(p *plan.Plan, c *sinkChange) OperatorState {
	r := &refresh{sink: c.sink, reopens: true}
	if sweepsOpenWindows(p, c.sink) {
		r.stale = sweepStale
	} else if plan.PathTo(c.sink.Inputs[0][0]).KeepsKey() && c.sink.Sink.PlacedBy == "" {
		r.stale = deleteStale
	}
	reason := fmt.Sprintf("the columns of %s have changed; it gets the open windows again, and keeps the final ones as they are", c.table.Name)
	return OperatorState{Operator: c.sink.Name, Sink: true, Fate: StateRefreshed, Reason: reason, refresh: r}
}

// recordLoss makes the next epoch record what the added calls lack, if anything.
func (c *conversion) recordLoss(last *committed.Epoch, lack operator.Lack) {
	n, until := c.node, c.reach
	if len(c.columns()) == 0 || lack == operator.LacksNothing && !plan.IsWindowTable(n) {
		return
	}
	if open, known := last.Operators.EmittedBy(n); known && plan.Windowed(n) {
		until = max(until, eventtime.Sub(open, 1)) // final results lack the columns
	}
	if lack == operator.LacksStored || lack == operator.LacksUnreplayed && (c.replay == nil || c.reach == columnar.MinTime) {
		until = c.highest
	}
	cause := strings.TrimSuffix("it was added later, and "+c.cause, ", and ")
	if lack == operator.LacksNothing { // the loss's date comes from the final windows, not from a gap
		cause = "it was added later, when the earlier windows were final"
	}
	loss := last.Provenance.NewLoss(n, cause, firstComplete(n, until))
	loss.Columns, loss.Final = c.columns(), lack == operator.LacksNothing
	loss.Accepted = !loss.Final && c.added[0].Late == operator.Accepted
	last.Provenance.AddLoss(n, loss)
}
