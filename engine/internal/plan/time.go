package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/columnar"
)

// JoinedStreams returns the sources of the streams that are joined with a table source's changes. The other sources of
// the table's group are left out, since they can be quiet for months.
func (p *Plan) JoinedStreams(source *dsl.Node) map[*dsl.Node]bool {
	peers := map[*dsl.Node]bool{}
	feeds := map[*dsl.Node]bool{} // the node's rows reach such a join as a stream
	for _, n := range slices.Backward(p.Graph.Nodes) {
		if !feeds[n] && !(n.ReadsChanges(source) && n.HasEventTime && !n.Op.ByCommit) {
			continue
		}
		peers[n] = n.Kind == dsl.Source
		for _, e := range slices.Concat(n.Inputs...) {
			if !IsTable(e) && !p.Tables[e.From] {
				feeds[e.From] = true
			}
		}
	}
	return peers
}

// ancestors returns the nodes upstream of n, along the inputs that follow accepts.
func ancestors(n *dsl.Node, follow func(n *dsl.Node, input int) bool) map[*dsl.Node]bool {
	found := map[*dsl.Node]bool{}
	var visit func(*dsl.Node)
	visit = func(n *dsl.Node) {
		for i, edges := range n.Inputs {
			if !follow(n, i) {
				continue
			}
			for _, e := range edges {
				if !found[e.From] {
					found[e.From] = true
					visit(e.From)
				}
			}
		}
	}
	visit(n)
	return found
}

// UndecidedSources returns the sources whose rows can still be late when they leave a fragment's head, because no
// operator so far has checked their lateness.
func (p *Plan) UndecidedSources(head *dsl.Node) map[*dsl.Node]bool {
	sources := ancestors(head, func(n *dsl.Node, input int) bool { return n.Op != nil && n.Op.PassesTimes() && !IsTableInput(n, input) })
	sources[head] = true
	maps.DeleteFunc(sources, func(n *dsl.Node, _ bool) bool { return n == nil || n.EventTime == nil || p.Tables[n] })
	return sources
}

// OutOfOrder returns the least out_of_order of a head's UndecidedSources in microseconds, or 0 if it has none.
func (p *Plan) OutOfOrder(head *dsl.Node) int64 {
	var all []int64
	for n := range p.UndecidedSources(head) {
		all = append(all, n.EventTime.OutOfOrder.Microseconds())
	}
	if all == nil {
		return 0
	}
	return slices.Min(all)
}

func (p *Plan) findGroups() map[*dsl.Node]*dsl.Node {
	up := map[*dsl.Node]*dsl.Node{}
	root := func(n *dsl.Node) *dsl.Node {
		for up[n] != nil {
			n = up[n]
		}
		return n
	}
	for _, f := range slices.Concat(p.Sources, p.Stages) {
		for _, k := range f.Keyed {
			if a, b := root(f.Head), root(k); a != b {
				up[a] = b
			}
		}
	}
	groups := map[*dsl.Node]*dsl.Node{}
	for _, f := range slices.Concat(p.Sources, p.Stages) {
		groups[f.Head] = root(f.Head)
	}
	return groups
}

// TimeSources returns the distinct sets of sources whose watermarks meet in an operator that needs
// event time. A stream with event time that feeds no such operator is a set of its own.
func (p *Plan) TimeSources() []map[*dsl.Node]bool {
	var sets []map[*dsl.Node]bool
	known := map[*dsl.Node]bool{}
	for _, f := range p.Stages {
		if f.Head.Op.Timing == nil {
			continue
		}
		set := ancestors(f.Head, func(n *dsl.Node, input int) bool {
			return !IsTableInput(n, input) || n.ChangeSource(input) != nil && !n.Op.Lookup && !n.Op.ByCommit
		})
		maps.DeleteFunc(set, func(n *dsl.Node, _ bool) bool { return n.Kind != dsl.Source })
		if !slices.ContainsFunc(sets, func(other map[*dsl.Node]bool) bool { return maps.Equal(set, other) }) {
			sets = append(sets, set)
			maps.Copy(known, set)
		}
	}
	for _, f := range p.Sources {
		if n := f.Head; n.EventTime != nil && !known[n] && !p.Tables[n] {
			sets = append(sets, map[*dsl.Node]bool{n: true})
		}
	}
	return sets
}

// FeedsExpiry reports whether keys expire in an operator, or downstream of it.
func (p *Plan) FeedsExpiry(n *dsl.Node) bool {
	fed := DownstreamOf(p.Graph, n)
	return slices.ContainsFunc(p.Stages, func(f *Fragment) bool { return fed[f.Head] && f.Head.Op.Expires })
}

// EmitsByWatermark reports whether an operator can hold results back until the end of time.
func EmitsByWatermark(n *dsl.Node) bool {
	return n.Kind == dsl.Operator && n.Op.Timing != nil && !n.Op.Lookup
}

// HasClockTimers reports whether an operator emits a stream, with timers or an expiry that follow the clock.
func HasClockTimers(n *dsl.Node) bool { return n.Op != nil && n.Op.ReadsClock && n.Table == nil }

// FiltersByClock reports whether an operator emits a table whose rows enter and leave by the clock.
func FiltersByClock(n *dsl.Node) bool { return n.Op != nil && n.Op.ReadsClock && n.Table != nil }

// FirstKept returns the earliest event time of the stream's rows that a filter on now() still holds at the time now,
// given the layout of its state. It returns MinTime for any other operator, and if the filter has no bound on the event
// time.
func FirstKept(n *dsl.Node, layout statelayout.Layout, now int64) int64 {
	first := columnar.MinTime
	if !FiltersByClock(n) || IsTableInput(n, 0) {
		return first
	}
	filter, ok := As[operator.ClockFilter](n)
	if !ok || len(n.Inputs[0]) != 1 || n.Inputs[0][0].Port != MainPort {
		return first
	}
	dating := n.Inputs[0][0].From.Dating
	dated, _, _ := dating.Bound(0)
	for column, t := range filter.FirstKept(layout, now) {
		switch {
		case dated == "":
		case column == dating.End: // this column is one microsecond above the event time
			first = max(first, t-1)
		case column == dated, column == dating.Start:
			first = max(first, t)
		}
	}
	return first
}

// PausedFor returns, by source, the lookup joins that must load their tables before the source is read.
func (p *Plan) PausedFor() map[*dsl.Node][]*dsl.Node {
	awaited, streams := map[*dsl.Node]bool{}, map[*dsl.Node]map[*dsl.Node]bool{}
	for _, f := range p.Stages {
		n := f.Head
		if !n.Op.Lookup {
			continue
		}
		table := ancestors(n, func(m *dsl.Node, input int) bool { return m != n || IsTableInput(n, input) })
		endFlush := false
		for m := range table {
			awaited[m], endFlush = true, endFlush || p.Graph.Bounded() && EmitsByWatermark(m)
		}
		if !endFlush {
			streams[n] = ancestors(n, func(*dsl.Node, int) bool { return true })
		}
	}
	paused := map[*dsl.Node][]*dsl.Node{}
	for n, upstream := range streams {
		for m := range upstream {
			if m.Kind == dsl.Source && !awaited[m] {
				paused[m] = append(paused[m], n)
			}
		}
	}
	return paused
}

// ReleasesAtEnd reports whether a split of a source stops holding the watermark back as soon as the split ends. A
// reference file always does, since it has no event times.
func (p *Plan) ReleasesAtEnd(source *dsl.Node) bool {
	return !p.Graph.Bounded() || p.Tables[source] && source.Source.Whole
}

// KeepsOwnWatermarks reports whether the splits of a bounded source never adopt the watermark of other splits. A source's
// table dates a change no earlier than its split's watermark. With an adopted watermark, an old change that is appended to
// a file would therefore replace newer rows. That risk is accepted only where an operator waits for the watermark.
func (p *Plan) KeepsOwnWatermarks(source *dsl.Node) bool {
	if !source.Source.Bounded || source.EventTime == nil || source.EventTime.Arrival || p.Tables[source] {
		return false
	}
	feedsTable := false
	for n := range DownstreamOf(p.Graph, source) {
		if n.Kind != dsl.Operator {
			continue
		}
		if n.Op.Timing != nil || n.Op.Expires || DatesChanges(n) {
			return false
		}
		feedsTable = feedsTable || n.Op.RisingTimes
	}
	return feedsTable
}

// NeedsReplacedRecords reports whether compaction of a source's topic can change results. A table needs the replaced
// records of a key only for a join by time.
func (p *Plan) NeedsReplacedRecords(source *dsl.Node) bool {
	return !p.IsTableSource(source) || p.JoinsByTime(source)
}

// JoinsByTime reports whether a join gives a stream's rows the version of a source's table as of their time.
func (p *Plan) JoinsByTime(source *dsl.Node) bool {
	return slices.ContainsFunc(p.Stages, func(f *Fragment) bool { return f.Head.ReadsChanges(source) && !f.Head.Op.Lookup })
}

// HasSnapshot reports whether a join by time treats the rows that a source holds at its first start as valid from the
// beginning of time.
func (p *Plan) HasSnapshot(source *dsl.Node) bool { return !source.History && p.JoinsByTime(source) }

// SourcesOf returns the sources upstream of a node.
func SourcesOf(n *dsl.Node) []*dsl.Node {
	all := slices.Collect(maps.Keys(ancestors(n, func(*dsl.Node, int) bool { return true })))
	return slices.DeleteFunc(all, func(m *dsl.Node) bool { return m.Kind != dsl.Source })
}

// DatesChanges reports whether an operator emits a table's changes with its watermark as their event time.
func DatesChanges(n *dsl.Node) bool {
	return n.Kind == dsl.Operator && n.Op.EmitsChanges && n.HasEventTime
}

// DatedBy returns the operators for which DatesChanges holds, among n and the nodes whose streams reach n.
func DatedBy(n *dsl.Node) []*dsl.Node {
	found := ancestors(n, func(m *dsl.Node, input int) bool { return !IsTableInput(m, input) })
	found[n] = true
	return slices.DeleteFunc(slices.Collect(maps.Keys(found)), func(m *dsl.Node) bool { return !DatesChanges(m) })
}

// WatermarkDelays returns the stream sources with event time whose watermarks reach a node. Each maps to the most
// microseconds by which the operators in between hold its watermark back.
func (p *Plan) WatermarkDelays(to *dsl.Node) map[*dsl.Node]int64 {
	delays := p.delays(to, func(*dsl.Node, int) bool { return false })
	maps.DeleteFunc(delays, func(n *dsl.Node, _ int64) bool { return p.Tables[n] })
	return delays
}

// TableDelays is WatermarkDelays for the tables that a join by time waits for.
func (p *Plan) TableDelays(to *dsl.Node) map[*dsl.Node]int64 {
	delays := p.delays(to, func(n *dsl.Node, input int) bool {
		return n.ChangeSource(input) != nil && !n.Op.Lookup && !n.Op.ByCommit
	})
	maps.DeleteFunc(delays, func(n *dsl.Node, _ int64) bool { return !p.Tables[n] })
	return delays
}

// delays returns the watermark delay of each upstream source with event time. The search follows the table input of a
// join only if followsTable accepts that input.
func (p *Plan) delays(to *dsl.Node, followsTable func(n *dsl.Node, input int) bool) map[*dsl.Node]int64 {
	delays := map[*dsl.Node]int64{to: 0}
	for _, n := range slices.Backward(p.Graph.Nodes) {
		delay, reaches := delays[n]
		if !reaches {
			continue
		}
		if n != to && n.Op != nil && n.Op.Timing != nil {
			delay += n.Op.Timing.Hold
		}
		for i, edges := range n.Inputs {
			if n.Op != nil && JoinsTable(n) && IsTableInput(n, i) && !followsTable(n, i) {
				continue
			}
			for _, e := range edges {
				delays[e.From] = max(delays[e.From], delay)
			}
		}
	}
	maps.DeleteFunc(delays, func(n *dsl.Node, _ int64) bool { return n == nil || n.EventTime == nil })
	return delays
}
