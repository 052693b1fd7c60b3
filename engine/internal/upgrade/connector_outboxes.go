package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
)

// An outbox is the topic in which a sink's rows wait for delivery to an external system. The rows belong to the sink
// that wrote them, and a delivery may be half done. So while any rows wait, an edit of the sink can change only
// addresses and credentials.

// planOutboxes returns the sinks whose waiting rows this pipeline cannot deliver.
func (p *planner) planOutboxes() (all []OperatorState) {
	last, sinks := &p.Recorded.Epoch, map[string]*dsl.Node{}
	for _, n := range p.plan.Outboxes() {
		sinks[p.last.Names.Of(n)] = n
	}
	for _, as := range slices.Sorted(maps.Keys(last.Outboxes)) {
		box := last.Outboxes[as]
		backlog, waits := box.Backlog()
		if !waits {
			continue
		}
		name := cmp.Or(p.last.Names.Owners(dsl.Sink)[as], last.Names.Owners(dsl.Sink)[as], as)
		s := OperatorState{Operator: name, Sink: true, Fate: StateLost, Entries: int(min(backlog.Rows, MaxEntries)), outbox: as}
		s.Remedy = "first run the previous version of the file until they are delivered, and stop it cleanly; "
		switch n := sinks[as]; {
		case p.OutboxLosses[as] != "":
			s.Reason, s.Remedy = p.OutboxLosses[as], ""
		case n != nil:
			s.Reason = box.Redirected(n).Shape.Change(committed.ShapeOf(n))
		case p.last.Names.Owners(dsl.Sink)[as] != "":
			s.Reason = "its target has changed"
		default:
			s.Reason = "the file no longer has it"
			s.Remedy = fmt.Sprintf("if it has another name now, give that sink `was: %s`; otherwise ", name) + s.Remedy
		}
		if s.Reason == "" {
			continue
		}
		s.loss = monitor.Lost{Node: &dsl.Node{Kind: dsl.Sink, Name: name}, Kind: monitor.LossDiscarded, Rows: backlog.Rows,
			Text: "--drop-state has discarded what waited for delivery, because " + s.Reason}
		s.Reason = fmt.Sprintf("%s for delivery, and %s", rowsWait(backlog.Rows), s.Reason)
		if p.policy.drops(s.Operator) {
			s.Reason, s.Remedy = s.Reason+"; they are discarded", ""
		} else {
			s.Refused, s.Remedy = true, s.Remedy+"to discard them, run with --drop-state "+name
		}
		all = append(all, s)
	}
	return all
}

// discardedOutboxes returns the waiting rows that the user has given up.
func (p *planner) discardedOutboxes() (all []monitor.Lost) {
	for _, s := range p.planOutboxes() {
		if !s.Refused {
			all = append(all, s.loss)
		}
	}
	return all
}

func rowsWait(n int64) string {
	if n == 1 {
		return "1 row waits"
	}
	return fmt.Sprintf("%d rows wait", n)
}
