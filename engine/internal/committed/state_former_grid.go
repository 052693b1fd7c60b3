package committed

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// An operator can take over state whose windows have other boundaries, which is called another grid; see
// operators.Timing.FormerLayout. All tasks, and all that send them rows, must change grids at the same event time, also
// in every later run. So the first epoch records the latest event time in the former state, and later epochs repeat that
// time.

// loadFormerGrids passes to each operator the latest event time in its former state.
func (c *Epoch) loadFormerGrids(log *Recorded) {
	c.formerGrids = map[string]int64{}
	for _, f := range c.plan.Stages {
		n := f.Head
		if n.Op.Timing == nil || n.Op.Timing.FormerLayout == "" {
			continue
		}
		latest := c.formerReach(n, &log.Epoch)
		n.Op.Timing.KeepFormer(latest)
		if latest != columnar.MinTime {
			c.formerGrids[c.StableName(n)] = latest
		}
	}
}

// HasFormerGrid reports whether an operator's earlier windows lie on another grid.
func (c *Epoch) HasFormerGrid(n *dsl.Node) bool {
	_, has := c.formerGrids[c.StableName(n)]
	return has
}

// DropFormerGrid puts all windows of an operator with a former grid on its present grid. The next epoch must replace the
// operator's state.
func (c *Epoch) DropFormerGrid(n *dsl.Node) {
	delete(c.formerGrids, c.StableName(n))
	n.Op.Timing.KeepFormer(columnar.MinTime)
}

// formerReach returns the latest event time that an operator has processed under its former state layout, or MinTime.
func (c *Epoch) formerReach(n *dsl.Node, last *Record) int64 {
	as := c.StableName(n)
	had := func(layout string) bool {
		for version := cmp.Or(n.Op.OldestState, n.Op.StateVersion); version <= n.Op.StateVersion; version++ {
			if last.Layouts[as] == layoutHash(version, layout) {
				return true
			}
		}
		return false
	}
	if latest, recorded := last.FormerGrids[as]; recorded && had(n.Op.StateLayout) {
		return latest
	}
	// The first two releases recorded no state layouts, and had only the former layout.
	if had(n.Op.Timing.FormerLayout) || last.Layouts == nil && (last.Names == nil || last.Names.Owners(dsl.Operator)[as] != "") {
		return c.latestEventTime(n, last)
	}
	return columnar.MinTime
}

// latestEventTime returns the latest time that the committed watermarks upstream of n imply, or MinTime.
func (c *Epoch) latestEventTime(n *dsl.Node, last *Record) int64 {
	latest := columnar.MinTime
	for _, source := range plan.UpstreamOf(c.plan.Graph, []*dsl.Node{n}) {
		if source.EventTime == nil {
			continue
		}
		note := func(watermark int64) {
			if !eventtime.Time(watermark).IsZero() {
				latest = max(latest, watermark+source.EventTime.OutOfOrder.Microseconds())
			}
		}
		for key, at := range c.positions {
			if key.Source == source.Name {
				note(at.WatermarkOrMin())
			}
		}
		for partition, watermark := range last.Watermarks {
			if topic, _ := topicname.CutPartition(partition); c.plan.SourceTopics(source).Has(topic) {
				note(watermark)
			}
		}
	}
	return latest
}
