package plan

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// CarriesWatermark reports whether a sink writes to topics whose readers can use its watermark. A watermark by the time
// of arrival is usable only if a column shows that time. A sink of late rows has none, since they are behind any
// watermark.
func (p *Plan) CarriesWatermark(n *dsl.Node) bool {
	if n.Kind != dsl.Sink || n.Sink.Topic+n.Sink.TopicPrefix == "" {
		return false
	}
	if !slices.ContainsFunc(n.Inputs[0], func(e dsl.Edge) bool { return e.From != nil && !e.From.IsLate(e.Port) }) {
		return false
	}
	sources := slices.Collect(maps.Keys(p.WatermarkDelays(n)))
	column, start := n.Dating.InOrder()
	byArrival := slices.ContainsFunc(sources, func(s *dsl.Node) bool { return s.EventTime.Arrival })
	isShown := column+start != "" && slices.ContainsFunc(sources, AddsTimeColumn)
	if len(sources) == 0 || byArrival && !isShown {
		return false
	}
	if n.Table == nil {
		return n.HasEventTime
	}
	// A table's rows have no event time. But a table that keeps the latest rows of a stream still shows that time in a
	// column.
	isOther := func(f *Fragment) bool { return f.Head.Op == nil || !f.Head.Op.RisingTimes && !f.Head.Op.KeepsNewest }
	return column != "" && !slices.ContainsFunc(p.FragmentsOf(n), isOther) && !slices.ContainsFunc(sources, p.IsTableSource)
}

// FragmentsOf returns the fragments that write a sink.
func (p *Plan) FragmentsOf(sink *dsl.Node) []*Fragment {
	return slices.DeleteFunc(slices.Concat(p.Sources, p.Stages), func(f *Fragment) bool { return !slices.Contains(f.Sinks, sink) })
}

// OrderOf returns what the plan guarantees about the order of the rows that the given sinks write to one topic. The
// result's Disorder assumes that this pipeline has no upstream pipeline.
func (p *Plan) OrderOf(sinks []*dsl.Node) sinkwatermark.Order {
	order := sinkwatermark.Order{Flags: sinkwatermark.NoneLate | sinkwatermark.ByRows}
	var settings []int64
	for i, n := range sinks {
		time, start := n.Dating.InOrder()
		if i == 0 {
			order.Time, order.Start = sinkwatermark.ColumnOf(time), sinkwatermark.ColumnOf(start)
		}
		if order.Time != sinkwatermark.ColumnOf(time) {
			order.Time = 0
		}
		if n.Table != nil {
			order.Flags = order.Flags&^sinkwatermark.NoneLate | sinkwatermark.Table
		}
		if p.WritesVersions(n) {
			order.Flags |= sinkwatermark.Versions
		}
		for source := range p.WatermarkDelays(n) {
			if !p.movesByRows(source) {
				order.Flags &^= sinkwatermark.ByRows
			}
		}
		for _, f := range p.FragmentsOf(n) {
			settings = append(settings, p.OutOfOrder(f.Head))
			if len(p.UndecidedSources(f.Head)) > 0 {
				order.Flags &^= sinkwatermark.NoneLate
			}
		}
	}
	if len(sinks) > 1 { // their windows can differ in length
		order.Start = 0
	}
	order.OutOfOrder = slices.Min(settings)
	order.Disorder = order.OutOfOrder
	return order
}

// EmptyHeader returns a watermark header that only names the writer. It describes a table without a time column, which
// moves no reader's watermark.
func (p *Plan) EmptyHeader(sink *dsl.Node) sinkwatermark.HeaderValue {
	writer := sinkwatermark.Writer{Pipeline: p.Graph.Name, Target: sinkwatermark.TargetOf(sink.Sink.Topic + sink.Sink.TopicPrefix)}
	return sinkwatermark.HeaderValue{Writer: writer, Watermark: columnar.MinTime, Time: columnar.MinTime, Order: sinkwatermark.Order{Flags: sinkwatermark.Table}}
}

// RefreshHeader returns the watermark header for the batches of a refresh, which writes all rows of a table to its sink
// again. The header moves no reader's watermark.
func (p *Plan) RefreshHeader(sink *dsl.Node) sinkwatermark.HeaderValue {
	tag := p.EmptyHeader(sink)
	if p.CarriesWatermark(sink) {
		tag.Order = p.OrderOf([]*dsl.Node{sink})
	}
	tag.Order.Flags |= sinkwatermark.Table | sinkwatermark.Refresh
	return tag
}

// movesByRows reports whether a source reads a topic, and its watermark follows neither the clock nor another source. An
// idle source's watermark follows either only if the source feeds a keyed operator.
func (p *Plan) movesByRows(source *dsl.Node) bool {
	isKeyed := func(f *Fragment) bool { return f.Head == source && len(f.Keyed) > 0 }
	t := source.EventTime
	return p.SourceTopics(source) != "" && !t.Arrival && (t.Waits || t.Idle == 0 || !slices.ContainsFunc(p.Sources, isKeyed))
}

// KeepsSplitOrder reports whether a sink gets the rows of one source, with each split's rows in their original order.
// Branches that merge again break that order, since each delivers its part of a batch in turn, unless the sink forwards
// records.
func (p *Plan) KeepsSplitOrder(sink *dsl.Node) bool {
	all := p.FragmentsOf(sink)
	if len(all) != 1 || all[0].Head.Kind != dsl.Source {
		return false
	}
	for n := sink; n != all[0].Head && sink.Forwards == nil; n = n.Inputs[0][0].From {
		if n == nil || len(n.Inputs) != 1 || len(n.Inputs[0]) != 1 {
			return false
		}
	}
	return true
}
