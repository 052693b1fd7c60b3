package shard

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// advanceReleasedEvery is how often released splits commit their watermarks. Each split costs a record, and there may
// be thousands.
const advanceReleasedEvery = 10 * time.Second

// releasedSplits advances the watermarks of splits that have ended.
//
// A released split has ended and sends MaxTime, so that it keeps no window open. It commits not MaxTime but the
// watermark of the other splits, up to which windows have closed.
//
// If the pipeline has unbounded sources, a split is released as soon as it ends. In a bounded pipeline a later run may
// resume the split, so it keeps holding the watermark back until the end-of-input flush, until memory is short, or
// until a newer file supersedes it. A superseded split follows the other splits of its own source.
type releasedSplits struct {
	plan     *plan.Plan
	last     *committed.Epoch
	advanced time.Time
}

func (s *releasedSplits) overdue() bool { return time.Since(s.advanced) >= advanceReleasedEvery }

// advance raises the watermarks of released splits in acks to where windows have closed, if due is set. Otherwise it
// only keeps them from falling. The caller sets due before the run ends, and periodically in case of a crash.
func (s *releasedSplits) advance(acks *dataflow.Acks, due bool) {
	if due {
		s.advanced = time.Now()
	}
	least, siblings := map[*dsl.Node]int64{}, map[*dsl.Node]int64{} // by group, and by source
	for _, r := range acks.Splits {
		group := s.plan.Groups[r.Node]
		if to, ok := least[group]; r.Holds && (!ok || r.Watermark < to) {
			least[group] = r.Watermark
		}
		if to, ok := siblings[r.Node]; r.Holds && (!ok || r.Watermark < to) {
			siblings[r.Node] = r.Watermark
		}
	}
	for _, f := range s.plan.Sources {
		group := s.plan.Groups[f.Head]
		if acks.Elsewhere != nil && !s.plan.Tables[f.Head] {
			if to, ok := least[group]; acks.Elsewhere(f.Head) != columnar.MaxTime && (!ok || acks.Elsewhere(f.Head) < to) {
				least[group] = acks.Elsewhere(f.Head)
			}
		}
	}
	for i := range acks.Splits {
		r := &acks.Splits[i]
		if !r.Released {
			continue
		}
		r.Watermark = max(r.Watermark, s.last.Positions.At(r.Node, r.Split.ID).WatermarkOrMin())
		if !due || r.KeepsWatermark {
			continue
		}
		to, held := least[s.plan.Groups[r.Node]]
		if r.Superseded {
			to, held = siblings[r.Node]
		}
		if !held {
			to = s.closedFor(r.Node, acks)
		}
		r.Watermark = max(r.Watermark, to)
	}
}

// closedFor returns the watermark for a released split when no split of its group holds the watermark back any more:
// the time up to which the group's operators have closed results permanently, plus their lateness. It is MinTime if
// they have closed none.
func (s *releasedSplits) closedFor(source *dsl.Node, acks *dataflow.Acks) int64 {
	to := columnar.MinTime
	for n, closed := range acks.Closed {
		if s.plan.Groups[n] != s.plan.Groups[source] {
			continue
		}
		if n.Op.Timing != nil {
			closed = eventtime.Add(closed, n.Op.Timing.Lateness)
		}
		to = max(to, closed)
	}
	return to
}
