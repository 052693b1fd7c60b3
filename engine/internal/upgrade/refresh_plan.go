package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
)

// sinkChange is what has happened to the sink of a table since the last epoch.
type sinkChange struct {
	sink, table *dsl.Node
	was, now    committed.TargetRecord
	isNew       bool   // nothing was written to the sink's target yet
	rebuilt     bool   // the table's state is being rebuilt
	restored    bool   // the target is new, but has the rows of a backup
	lost        bool   // the state that the target mirrors is being dropped
	edited      bool   // the table's state gets other columns
	discarded   bool   // changes that waited in its outbox are lost
	trimmed     bool   // its topic has deleted rows
	unchecked   bool   // its fingerprint is only assumed, and the user asks for a refresh
	verdict     string // the reason of the sink's verdict, if the refresh is to clear it
}

// planSinks decides which sinks of tables are refreshed, given the fates of the operators' state.
func planSinks(ctx context.Context, p *planner, operators []OperatorState) ([]OperatorState, error) {
	var all []OperatorState
	for _, n := range p.plan.TableSinks() {
		c := p.sinkChange(n, operators)
		if plan.Keyed(c.table) && c.adaptToColumns(p, operators) && c.reason() != "" {
			all = append(all, planReopening(p.plan, c))
			continue
		}
		if !plan.Keyed(c.table) || c.reason() == "" || c.isNew && !c.rebuilt && !(p.past.existed(c.table) && p.past.hadInput(c.table)) {
			continue
		}
		s := OperatorState{Operator: n.Name, Sink: true, Fate: StateRefreshed, Reason: c.reason(), refresh: &refresh{sink: n, edit: c.onlyColumns(p, operators)}}
		s.waits = rebuildRefused(operators, c.table)
		if !c.lost {
			p.planStaleKeys(&s, c)
		} else if !c.isNew {
			p.planDroppedRows(&s, c, operators)
		}
		if !c.lost && !plan.KeepsAllRows(c.table) && (c.rebuilt || p.past.existed(c.table)) {
			if err := planEarlierRows(ctx, p, &s, c); err != nil {
				return nil, err
			}
		}
		if err := checkWindowBound(ctx, p, &s, c); err != nil {
			return nil, err
		}
		if err := p.planCorrectedSink(ctx, &s, c); err != nil {
			return nil, err
		}
		if c.verdict != "" {
			s.connector = n
		}
		if !s.Refused || c.differs() {
			all = append(all, s)
		}
	}
	return append(all, p.planFinalSinks()...), nil
}

func (p *planner) sinkChange(n *dsl.Node, operators []OperatorState) *sinkChange {
	id := p.last.Names.TargetID(n)
	c := &sinkChange{sink: n, table: plan.PathTo(n.Inputs[0][0]).Origin, now: p.last.Fingerprints.TargetRecord(n)}
	recorded := cmp.Or(p.Recorded.Epoch.Fingerprints, &committed.Fingerprints{})
	was, known := recorded.Targets[id]
	topicID := recorded.Topics[n.Sink.Topic]
	c.was, c.isNew = was, !known || topicID != "" && topicID != p.last.Fingerprints.Next.Topics[n.Sink.Topic]
	c.restored = c.isNew && known && p.Restored(n)
	if c.was.KeyFormat != "" && c.was.KeyFormat != c.now.KeyFormat {
		c.was.Keys += " in " + c.was.KeyFormat
	}
	c.was.KeyFormat = c.now.KeyFormat
	if c.was.Bound == "" || c.now.Bound == "" {
		c.was.Bound = c.now.Bound
	}
	for _, s := range operators {
		if s.Source && s.Fate == StateLost {
			continue
		}
		if s.Sink {
			c.discarded = c.discarded || !s.Refused && s.outbox == p.last.Names.Of(n)
			continue
		}
		c.lost = c.lost || slices.Contains(s.reloads, c.table) || s.Fate == StateLost && (s.stableName == c.now.Table || s.stableName == c.was.Table && !p.past.existed(c.table))
		c.rebuilt = c.rebuilt || slices.Contains(s.rebuilds, c.table)
	}
	c.lost = c.lost && !c.rebuilt
	c.trimmed = p.lacksRows(n) || p.Trimmed(n) && p.refreshRequested(c)
	c.unchecked = recorded.IsAssumed(id) && p.refreshRequested(c)
	if c.rebuilt || p.refreshRequested(c) {
		c.verdict = p.verdicts[n].Reason
	}
	return c
}

// lacksRows reports whether a sink's topic has deleted rows that a scan of the table's state can restore. The rows of
// any other table need a backfill, which the user must ask for.
func (p *planner) lacksRows(sink *dsl.Node) bool { return p.Trimmed(sink) && listsRows(sink) }

// differs reports whether the target is known to differ from the table.
func (c *sinkChange) differs() bool {
	return c.isNew || c.rebuilt || c.lost || c.edited || c.discarded || c.was != c.now
}

// reason returns why the sink needs the whole table, or "".
func (c *sinkChange) reason() string {
	switch {
	case c.verdict != "":
		return c.verdict
	case c.restored:
		return "its topic was restored from a backup"
	case c.isNew:
		return fmt.Sprintf("its target lacks the rows of %s", c.table.Name)
	case c.lost:
		return "its target keeps the rows of state that is dropped"
	case c.rebuilt:
		return fmt.Sprintf("%s is rebuilt", c.table.Name)
	case c.discarded:
		return "its target has missed changes"
	case c.was.Table == "":
		return "its target holds the rows of a sink that was removed"
	case c.was.Keys != c.now.Keys:
		return "its target holds rows of another table or key"
	case c.was.Rows == committed.Refreshing:
		return "its last refresh was interrupted"
	case c.edited:
		return fmt.Sprintf("the columns of %s have changed", c.table.Name)
	case c.was.Rows != c.now.Rows:
		return fmt.Sprintf("the way from %s to it has changed", c.table.Name)
	case c.unchecked:
		return "an older Millrace wrote to it, and did not notice edits"
	case c.trimmed:
		return "its topic has deleted records"
	}
	return ""
}

func (p *planner) refreshRequested(c *sinkChange) bool {
	return p.policy.rebuilds(c.sink.Name) || p.rebuildRequested(c.table)
}

// planStaleKeys decides how the refresh deletes the rows that the target must no longer have, and refuses the run if
// that needs a flag.
func (p *planner) planStaleKeys(s *OperatorState, c *sinkChange) {
	shared := p.plan.SharesTarget(c.sink)
	target, kind := "topic "+c.sink.Sink.Topic, "topic"
	listed := c.sink.Sink.Outbox != nil && c.sink.Sink.Outbox.Keys != nil
	if listed {
		target, kind = c.sink.Sink.Target, "target"
	}
	// Others may write to a remote table too, so --drop-state can spare their rows.
	sweepable := p.plan.ListsOwnKeys(c.sink) && !(listed && p.policy.drops(s.Operator))
	named := c.was.Keys == c.now.Keys && !c.was.Sweep && !c.rebuilt && !c.discarded && !c.restored && !shared
	switch {
	case c.restored && (!sweepable || p.policy.drops(s.Operator)):
		s.Reason, s.warn = s.Reason+"; rows that were deleted since then stay", true
	case c.isNew && !c.restored, c.trimmed && shared && !c.differs() && c.verdict == "":
	case named && !((c.unchecked || c.verdict != "") && sweepable):
		if c.verdict != "" && len(c.sink.Key) > 0 {
			s.Reason, s.warn = s.Reason+"; its old rows stay, unless the table has their keys", true
		}
		if plan.PathTo(c.sink.Inputs[0][0]).KeepsKey() && c.sink.Sink.PlacedBy == "" {
			s.refresh.stale = deleteStale
		}
	case sweepable && (c.rebuilt || c.restored || c.was.Sweep || p.refreshRequested(c)):
		s.refresh.stale = sweepStale
		s.Reason += "; keys that the table lacks are deleted from " + target
		if column, _ := c.sink.WindowKey(); column != "" && !c.sink.TakesCorrections {
			s.Reason += ", except final windows whose input is gone"
		}
	case p.policy.drops(s.Operator), c.verdict != "" && !c.differs():
		s.Reason, s.warn = s.Reason+"; its old rows stay, unless the table has their keys", true
	case sweepable:
		s.Refused = true
		s.Remedy = fmt.Sprintf("run with --rebuild-state %s to delete all other keys from %s; with --drop-state %[1]s to leave them; or give it a new %[3]s", s.Operator, target, kind)
	default:
		s.Refused = true
		s.Reason += "; it cannot be rebuilt in place, because old keys can be found only in a topic that no other sink writes"
		if c.sink.Sink.TopicPrefix != "" {
			s.Reason += ", and that has no suffix"
		}
		s.Remedy = fmt.Sprintf("give it %s; or run with --drop-state %s to add the table to whatever it holds", newTargetFor(p.past, c.sink), s.Operator)
	}
}

func newTargetFor(p past, sink *dsl.Node) string {
	switch {
	case plan.Target(sink) == "":
		return "a new name"
	case p.recorded.Epoch.Fingerprints.IsAssumed(p.last.Names.TargetID(sink)): // only its name ties it to its target
		return "a new name and a new " + sink.Verb
	}
	return "a new " + sink.Verb
}

// planEarlierRows plans a backfill for the rows of a table whose state does not keep them all. If the input has a gap,
// a table of windows leaves the affected final windows in the sink, and takes the open windows from its state. Any
// other table would get partial values, which needs --accept-gap.
func planEarlierRows(ctx context.Context, p *planner, s *OperatorState, c *sinkChange) error {
	if c.rebuilt {
		s.refresh.backfills = true
		return nil
	}
	s.Reason += fmt.Sprintf("; %s does not keep all of its rows", c.table.Name)
	b, err := p.planBackfill(ctx, p.backfillOf(nil, nil, c.table))
	if err != nil {
		return err
	}
	flags, reads := "--rebuild-state "+s.Operator, describeReads(b.reads())
	impossible, consents := cmp.Or(b.blocked, causeOf(b.unreadable(c.table))), true
	gaps := b.allGapsOf(c.table)
	if impossible != "" {
		s.Reason += ", and they cannot be computed again, because " + impossible
	} else if b.finder.contradictsReaders(c.table) && !p.rebuildRequested(c.table) && c.was.Rows != committed.Refreshing {
		s.Reason += ", and its readers have had final windows that a replay would not give: " + p.past.staleReason(c.table)
		flags, consents = "--rebuild-state "+c.table.Name, false
		reads += ", and rebuild the readers too (if input for that is gone, the sink gets only the open windows)"
	} else if len(gaps) > 0 && plan.Windowed(c.table) {
		reads += "; earlier windows are left as they are, because " + describeGaps(gaps)
	} else if len(gaps) > 0 {
		flags, consents = flags+" --accept-gap", p.policy.AcceptGap
		reads += "; results will lack rows, because " + describeGaps(gaps)
	}
	drop := fmt.Sprintf("with --drop-state %s to write only later changes", s.Operator)
	switch {
	case impossible == "" && consents && (p.refreshRequested(c) || c.was.Rows == committed.Refreshing):
		s.refresh.backfills, s.refresh.own = true, b
		s.Reads, s.Reason = b.reads(), s.Reason+", so the run reads "+reads
		s.warn = s.warn || len(gaps) > 0
	case p.policy.drops(s.Operator):
		s.refresh.stale, s.refresh.skips = ignoreStale, true
		s.Reason, s.warn = s.Reason+"; it gets only later changes", true
	case impossible != "":
		s.Refused, s.Remedy = true, "go back to the previous version of the file, or run "+drop
	case !s.Refused:
		s.Refused, s.Reads = true, b.reads()
		s.Remedy = fmt.Sprintf("run with %s to read %s; or %s", flags, reads, drop)
	default:
		s.Remedy += "; to get the earlier rows, also run with " + flags
	}
	return nil
}

// unreplaceableSink returns a sink that would refuse to start if the operators were rebuilt, or nil.
func unreplaceableSink(p *planner, operators []*dsl.Node) *dsl.Node {
	for _, n := range p.plan.TableSinks() {
		s := OperatorState{Operator: n.Name, refresh: &refresh{}}
		if c := p.sinkChange(n, []OperatorState{{rebuilds: operators}}); c.rebuilt {
			p.planStaleKeys(&s, c)
		}
		if s.Refused {
			return n
		}
	}
	return nil
}
