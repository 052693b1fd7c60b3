package dsl

import (
	"slices"

	"github.com/millrace/millrace/operators/spec"
)

// A source without rows may have nothing to report, or its rows may be delayed. This file refuses the operators for which
// neither guess is safe, until the source's event_time says which one holds.

// tableWait returns Node.TableWait for an `event_time`.
func tableWait(c spec.Config) *TableWait {
	idle, silence := c.Get("idle"), c.Get("on_silence")
	waits := silence.Set && silence.Text == "wait"
	if !idle.Set && !waits {
		return nil
	}
	return &TableWait{Idle: idle.Duration, Waits: waits}
}

// onlyWaits reports whether an `event_time` has a TableWait and nothing else.
func onlyWaits(c spec.Config) bool {
	isOther := func(f spec.Field) bool { return c.Get(f.Name).Set && f.Name != "idle" && f.Name != "on_silence" }
	return tableWait(c) != nil && !slices.ContainsFunc(eventTimeFields, isOther)
}

// checkSilence refuses a planned operator whose results depend on what the silence of a source means, if that is not stated.
func (r *reader) checkSilence(d *draft) {
	for i, edges := range d.Inputs {
		if d.takesChanges(i) && !d.Op.Lookup && !d.Op.ByCommit {
			r.checkTableWait(d, r.changeSource(edges[0]))
		}
	}
	if d.Op.Timing == nil || !d.Op.Timing.ReportsSilence {
		return
	}
	for _, source := range watermarkSources(d.Node) {
		if et := source.EventTime; et != nil && !et.Arrival && !source.Source.Bounded && !et.SilenceStated && et.Idle != 0 {
			r.errorf(d.verbPos, "on-silence", "%s reports that rows are missing, but %s does not say what it means if all its rows stop", d.Name, source.Name).Hint =
				"add to the event_time of " + source.Name + " either `on_silence: advance`, so that the clock brings the reports, and rows that an outage has delayed can be late; " +
					"or `on_silence: wait`, so that no row is lost, and the reports wait for the source's next rows"
		}
	}
}

// checkTableWait refuses a join by time whose table may be behind its stream.
func (r *reader) checkTableWait(join, table *draft) {
	if table == nil || table.statesWait() {
		return
	}
	name, regular := join.Name, "add `regular: true` to the join"
	lookup := "; or add `lookup: true`, for the table's current rows"
	if join.part != nil {
		name, regular = join.query.name, "remove FOR SYSTEM_TIME AS OF and set `keep_rows: true` beside query"
		lookup = ""
	}
	r.errorf(join.verbPos, "table-idle", "%s joins each row with %s as of the row's time, but cannot tell whether that table is quiet or behind", name, table.Name).Hint =
		table.idleHint() + ", with the longest delay of its changes: rows wait that long for a quiet table; or " + regular + ", for a result that later changes correct" + lookup
}

// statesWait reports whether a join by time knows how long to wait for a table source.
func (d *draft) statesWait() bool {
	return d.TableWait != nil || d.Source.Bounded || d.EventTime != nil && d.EventTime.Arrival
}

// idleHint returns the edit that makes statesWait hold.
func (d *draft) idleHint() string {
	if d.EventTime == nil {
		return "add `event_time: {idle: 1s}` to " + d.Name
	}
	return "add `idle: 1s` to the event_time of " + d.Name
}

// watermarkSources returns the sources whose watermarks reach a node. A table that is joined with a stream passes none on.
func watermarkSources(of *Node) []*Node {
	found := []*Node{of}
	for next := 0; next < len(found); next++ {
		n := found[next]
		hasStream := slices.ContainsFunc(n.inputTables, isStream)
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if !isErrors(e) && (!hasStream || isStream(n.inputTables[i])) && !slices.Contains(found, e.From) {
					found = append(found, e.From)
				}
			}
		}
	}
	return slices.DeleteFunc(found, func(n *Node) bool { return n.Kind != Source })
}
