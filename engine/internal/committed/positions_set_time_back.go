package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// A row with an event time far in the future raises watermarks so that all later rows are late. This file lowers the
// recorded watermarks again, while the state stays.

// HighestWatermark returns the highest watermark that a recovery scan has found for a source's splits, or MinTime. The Epoch
// must have loaded that scan.
func (ps *Positions) HighestWatermark(s *RecoveryScan, source *dsl.Node) int64 {
	highest := columnar.MinTime
	ps.mapWatermarks(s, source, func(watermark int64) int64 {
		highest = max(highest, watermark)
		return watermark
	})
	return highest
}

// SetTimeBack changes a recovery scan as if some sources, and the operators downstream of them, had not passed the event
// time to. The Epoch must have loaded that scan, and must load it again afterwards.
func (ps *Positions) SetTimeBack(s *RecoveryScan, sources []*dsl.Node, to int64) {
	s.Recorded.setBack = sources
	least := to
	for _, n := range sources {
		limit := to
		if n.EventTime != nil {
			limit = eventtime.Sub(to, n.EventTime.OutOfOrder.Microseconds())
		}
		ps.mapWatermarks(s, n, func(watermark int64) int64 { return min(watermark, limit) })
		least = min(least, limit)
	}
	emitted := s.Recorded.Epoch.Emitted
	for _, n := range ps.plan.KeyedFrom(sources...) {
		limit := eventtime.Sub(least, upstreamDelay(ps.plan.Graph, n))
		if n.Op.Timing != nil {
			limit = Accepts(n, limit)
		}
		if at, known := emitted[ps.names.Of(n)]; known {
			emitted[ps.names.Of(n)] = min(at, limit)
		}
	}
}

// AddSetBack records the lowered watermarks in the first epoch after SetTimeBack, also for splits that no task reads. It
// must precede AddSplit.
func (o *Outcome) AddSetBack() error {
	c := o.last
	if c.switchRecord != nil || !c.Positions.renewed.IsZero() {
		return nil
	}
	for _, source := range c.Positions.setBack {
		for key, at := range c.Positions.splits {
			if key.Source != source.Name || c.plan.SourceTopics(source) != "" { // the watermarks of partitions are in the epoch's own record
				continue
			}
			if err := o.AddSplit(source, key.Split, at); err != nil {
				return err
			}
		}
	}
	return nil
}

// upstreamDelay returns by how much at most the operators upstream of n delay its watermark.
func upstreamDelay(g *dsl.Graph, n *dsl.Node) (held int64) {
	for up := range plan.Feeding(g, n) {
		if up != nil && up != n && up.Kind == dsl.Operator && up.Op.Timing != nil {
			held = eventtime.Add(held, up.Op.Timing.Hold)
		}
	}
	return held
}

// mapWatermarks replaces each watermark that a recovery scan has for a source.
func (ps *Positions) mapWatermarks(s *RecoveryScan, source *dsl.Node, replace func(int64) int64) {
	for key, at := range s.Recorded.Splits {
		if key.Source == ps.names.Of(source) {
			at.Watermark = replace(at.WatermarkOrMin())
			s.Recorded.Splits[key] = at
		}
	}
	topics, recorded := ps.plan.SourceTopics(source), s.Recorded.Epoch.Watermarks
	for tp, at := range s.Resume.at {
		if !topics.Has(tp.Topic) {
			continue
		}
		at.Watermark = replace(at.Watermark)
		s.Resume.at[tp] = at
		if watermark, has := recorded[tp.String()]; has {
			recorded[tp.String()] = replace(watermark)
		}
	}
}
