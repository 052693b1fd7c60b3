package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// A rewind is a rebuild of all state whose backfill ends early. Moving the offsets alone would count rows twice,
// and dropping the state would leave the windows that were open incomplete.
//
//  1. Each split ends at a target position, with a watermark that makes no row late which was on time before;
//     see rewind_sources.go.
//  2. No operator gets a watermark beyond the rewind's time. So every window that ends after it is still open, even if
//     its rows were written before, and the workers emit it as soon as they have sent the splits' watermarks.
//  3. One epoch moves the positions and switches to the new state. Until then a rewind can simply begin again.
//  4. The command writes to no sink. It marks the sinks of tables for a refresh, which the workers carry out.

// ErrUncut means that a pipeline's shards have not reached a consistent cut.
var ErrUncut = errors.New("rows may be between the pipeline's shards")

// RewindRequest is what a rewind is asked to do.
type RewindRequest struct {
	To        time.Time // zero for the beginning
	AcceptGap bool
	Link      *Link // nil unless the pipeline is rewound with its readers
	// Ready, if not nil, is called once nothing can refuse the rewind any longer. The rewind takes place only if it calls commit.
	Ready func(commit func() error) error
}

// PlanRewind reports what Rewind would do, and changes nothing. It also returns the sinks that would get rows again.
// The shard's sources must be open.
func PlanRewind(ctx context.Context, s *shard.Shard, q RewindRequest) (_ *RewindPlan, repeating []*dsl.Node, err error) {
	p, err := previewPlanner(ctx, s, rewindPolicy(q.AcceptGap))
	if err != nil {
		return nil, nil, err
	}
	r, err := p.planRewind(ctx, s, q)
	if err != nil {
		return nil, nil, err
	}
	return r.describe(), slices.DeleteFunc(slices.Clone(r.plan.Graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || !r.repeats(n) }), nil
}

// Rewind fences a pipeline's workers, and returns it to a time. It reports which nodes will get all their rows again.
func Rewind(ctx context.Context, s *shard.Shard, q RewindRequest) (monitor.Recount, error) {
	if err := s.FenceAsCommand(ctx); err != nil {
		return nil, err
	}
	p, err := newPlanner(ctx, envOf(s, s.Log), rewindPolicy(q.AcceptGap))
	if errors.Is(err, committed.ErrOldFormat) {
		if _, _, err = PlanRewind(ctx, s, q); err == nil {
			err = commitMigration(ctx, s, rewindPolicy(q.AcceptGap))
		}
		if err == nil {
			return Rewind(ctx, s, q)
		}
	}
	if err == nil {
		s.Last.Names.Dropped = nil
		_, err = s.Last.Load(p.Recorded)
	}
	if errors.As(err, new(*committed.BrokenLayout)) || err == nil && s.Distributed() {
		return nil, ErrUncut
	} else if err != nil {
		return nil, err
	}
	if err := p.commitBroken(ctx, s); err != nil {
		return nil, err
	}
	r, err := p.planRewind(ctx, s, q)
	if err == nil {
		err = r.prepareEpoch(ctx)
	}
	if err == nil {
		err = r.tryServices(ctx)
	}
	if err == nil {
		err = r.backfill(ctx, func(backfill *shard.Shard, moved []dataflow.SplitReport) error {
			commit := func() error { return storeOf(s).commitRewind(ctx, r, backfill, moved) }
			if q.Ready == nil {
				return commit()
			}
			return q.Ready(commit)
		})
	}
	if err == nil {
		if err := DeleteUnused(ctx, s); err != nil {
			s.Logger.Info("the workers will delete the former state from the changelog", "error", err)
		}
	}
	s.AwaitVisible(ctx)
	if err != nil {
		return nil, err
	}
	return r.recount(), nil
}

// recount returns the nodes that will get their rows again. A table source is not read again in full, but the nodes
// downstream still have all its rows.
func (r *rewind) recount() monitor.Recount {
	nodes := monitor.Recount{}
	for _, n := range r.plan.Graph.Nodes {
		switch {
		case n.Kind == dsl.Source && r.plan.IsTableSource(n):
		case r.to == columnar.MinTime && r.hasAllInput(n):
			nodes[n.Kind] = append(nodes[n.Kind], n.Name)
		case r.to != columnar.MinTime && (!r.policy.AcceptGap || r.hasAllInput(n)):
			nodes.AddFrom(n, time.UnixMicro(r.to).UTC())
			if r.atPoint() && !slices.ContainsFunc(r.plan.Sources, func(f *plan.Fragment) bool { return r.plan.SourceTopics(f.Head) == "" }) {
				nodes.AddAfter(n, r.chain.point[0].Epoch)
			}
		}
	}
	return nodes
}

// rewindPolicy returns the policy of a rewind. It ignores offsets that `millrace group seek` has moved, since the state
// matches the offsets of the last epoch.
func rewindPolicy(acceptGap bool) *StatePolicy {
	return &StatePolicy{AcceptGap: acceptGap, MovedOffsets: committed.UndoOffsets}
}

// prepareEpoch prepares the epoch that records the rewind.
func (r *rewind) prepareEpoch(ctx context.Context) error {
	s := r.shard
	s.Last.Names.Dropped = slices.Concat(s.Last.Names.Dropped, r.removed)
	if err := s.CreateTopics(ctx); err != nil {
		return err
	}
	if err := s.LoadEpoch(r.Recorded); err != nil {
		return err
	}
	s.Last.Sinks.RecordFed(r.Recorded, r.to == columnar.MinTime)
	for _, n := range r.restarted {
		r.restartSink(n, listsRows(n) || r.hasAllInput(n))
	}
	clear(r.Resume.Moved.Current) // the rewind moves them anyway, so they need no warning
	if err := s.Resume(ctx, r.RecoveryScan); err != nil {
		return err
	}
	for _, n := range r.rezoned {
		s.Last.Operators.DropFormerGrid(n)
	}
	for _, mark := range r.refreshes {
		mark()
	}
	for _, c := range r.positions {
		if c.moves() {
			offset, _ := c.to.Offset() // 0 for a split that begins again
			s.Last.Rewinds.MovedBack(c.split.ID, offset)
		}
	}
	return nil
}

// backfill computes the state at the target positions, and passes it to commit with the moved splits.
func (r *rewind) backfill(ctx context.Context, commit func(*shard.Shard, []dataflow.SplitReport) error) (err error) {
	renewed, err := renew(ctx, r.shard, r.renewing)
	if err != nil {
		return err
	}
	w := &Work{}
	defer w.Close()
	again, err := openBackfill(ctx, r.shard, w, r.backfillPlan, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, again.shard.State.Discard()) }()
	renewed.bound(again)
	lowered := r.lowerEnds(again)
	for key, c := range r.positions {
		end := c.to
		if r.atPoint() && !r.plan.IsTableSource(c.source) {
			end.Watermark = max(end.Watermark, r.closingWatermark())
		}
		again.ends[key], again.releasable[key] = end, false
	}
	for n, source := range again.shard.Sources {
		if whole, ok := source.(*backfillSource); ok {
			again.shard.Sources[n] = &rewindSource{whole, r.positions}
		}
	}
	err = again.shard.Backfill(ctx, again.splits, func(ex *dataflow.Execution) {
		ex.PrepareBackfill(func(source *dsl.Node, split string) (int64, bool) {
			key := committed.SplitKey{Source: source.Name, Split: split}
			return again.ends[key].Watermark, again.releasable[key]
		}, r.limit)
		if r.to != columnar.MinTime {
			ex.LimitTables(r.tablesLimit)
		}
	})
	if err := r.replays.checkRead(ctx, r.backfillPlan.graph, err); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	failed, err := again.failedRows(ctx, r.shard, r.policy.AcceptGap)
	if err == nil {
		err = renewed.followReplays(again)
	}
	if err != nil {
		return err
	}
	renewed.addLowered(lowered, again.shard.Last)
	moved := renewed.finish()
	for _, c := range r.positions {
		moved = append(moved, r.report(c, again.shard.Last))
	}
	if err := commit(again.shard, moved); err != nil {
		return err
	}
	reportFailedRows(r.shard, failed)
	return nil
}

// limit returns the highest watermark that an operator gets in the backfill. It holds back the results after the
// rewind's time, and also the results that the pipeline has not written yet.
func (r *rewind) limit(n *dsl.Node) int64 {
	if n.Op.Timing == nil {
		return columnar.MaxTime
	}
	if r.atPoint() {
		return committed.HoldBack(n.Op.Timing, r.operatorAtPoint(n).Emitted)
	}
	at, known := r.last.Operators.EmittedBy(n)
	_, inSteps := r.last.Operators.Unfinished[r.last.Names.Of(n)]
	switch {
	case known && at != columnar.MinTime:
		return min(r.to, committed.HoldBack(n.Op.Timing, at))
	case known || inSteps:
		return columnar.MinTime
	}
	return r.to
}

// tablesLimit is limit for the tables of an operator that waits for the watermark.
func (r *rewind) tablesLimit(n *dsl.Node) int64 {
	if r.atPoint() {
		return r.operatorAtPoint(n).Tables
	}
	return r.to
}

// report returns where a split continues after the backfill.
func (r *rewind) report(c *targetPosition, backfill *committed.Epoch) dataflow.SplitReport {
	report := dataflow.SplitReport{Node: c.source, Split: c.split, Position: c.to.Position, Watermark: c.to.Watermark}
	if r.atPoint() && (c.snapshot == nil || c.to.Watermark > operator.SinceEver) {
		report.Hold = c.to.Hold
		return report
	}
	if !c.moves() && r.chain == nil {
		report.Hold = c.was.Hold
	}
	inSnapshot := r.plan.Tables[c.source] && c.was.Watermark < operator.SinceEver
	followedClock := c.arrivals != nil && !r.replays.known[c.source].repeatsArrivals // the backfill's watermark is then past the recorded times
	if c.to.Position != nil && !inSnapshot && !followedClock {
		report.Watermark = max(report.Watermark, backfill.Positions.At(c.source, c.split.ID).WatermarkOrMin())
	}
	if c.to.Position == nil {
		report.Marks = r.last.Positions.MarksOf(c.source, c.split.ID)
		for key := range report.Marks {
			report.Marks[key] = nil
		}
	}
	return report
}
