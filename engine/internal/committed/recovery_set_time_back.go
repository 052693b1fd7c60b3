package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// A row with an event time far in the future raises watermarks so that all later rows are late. This file lowers the
// recorded watermarks again, while the state stays.

// HighestWatermark returns the highest watermark that a recovery scan has found for a source's splits, or MinTime. c must
// have loaded that scan.
func (c *Epoch) HighestWatermark(s *RecoveryScan, source *dsl.Node) int64 {
	highest := columnar.MinTime
	c.mapWatermarks(s, source, func(watermark int64) int64 {
		highest = max(highest, watermark)
		return watermark
	})
	return highest
}

// SetTimeBack changes a recovery scan as if some sources, and the operators downstream of them, had not passed the event
// time to. c must have loaded that scan, and must load it again afterwards.
func (c *Epoch) SetTimeBack(s *RecoveryScan, sources []*dsl.Node, to int64) {
	s.Recorded.setBack = sources
	least := to
	for _, n := range sources {
		limit := to
		if n.EventTime != nil {
			limit = eventtime.Sub(to, n.EventTime.OutOfOrder.Microseconds())
		}
		c.mapWatermarks(s, n, func(watermark int64) int64 { return min(watermark, limit) })
		least = min(least, limit)
	}
	emitted := s.Recorded.Epoch.Emitted
	for _, n := range c.plan.KeyedFrom(sources...) {
		limit := eventtime.Sub(least, upstreamDelay(c.plan.Graph, n))
		if n.Op.Timing != nil {
			limit = Accepts(n, limit)
		}
		if at, known := emitted[c.StableName(n)]; known {
			emitted[c.StableName(n)] = min(at, limit)
		}
	}
}

// AddSetBack records the lowered watermarks in the first epoch after SetTimeBack, also for splits that no task reads. It
// must precede AddSplit.
func (o *Outcome) AddSetBack() error {
	c := o.last
	if c.switchRecord != nil || !c.positionsRenewed.IsZero() {
		return nil
	}
	for _, source := range c.setBack {
		for key, at := range c.positions {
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

// ReopenSpared makes the next epoch record that some operators spare no window that ends after a time.
func (c *Epoch) ReopenSpared(operators []*dsl.Node, to int64) {
	for _, n := range operators {
		if spared, has := c.Spared(n); has {
			spared.Open = min(spared.Open, to)
			c.Spare(n, &spared)
		}
	}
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
func (c *Epoch) mapWatermarks(s *RecoveryScan, source *dsl.Node, replace func(int64) int64) {
	for key, at := range s.Recorded.Splits {
		if key.Source == c.StableName(source) {
			at.Watermark = replace(at.WatermarkOrMin())
			s.Recorded.Splits[key] = at
		}
	}
	topics, recorded := c.plan.SourceTopics(source), s.Recorded.Epoch.Watermarks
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
