package dataflow

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// forgottenPerEpoch bounds the keys that a task removes in an epoch, besides twice the rows that it has taken.
	forgottenPerEpoch = 1 << 17
	// A pass reads all keys, so it waits until it costs at most keysPerRow for each row since the last one, plus
	// freeKeys. That matters only if lateness keeps many windows open.
	keysPerRow = 16
	freeKeys   = 1 << 16
)

// byWindow is what a task does for an operator with dsl.ByWindow. It is nil for any other.
//
// Such an operator has no index by time. When a window has become final, a pass over its keys finds those to
// remove. So the state has no other format than that of any table, and an execution's first pass finds what
// a backfill or an earlier release has left.
//
//  1. The operator passes a watermark on only after its rows. So a watermark follows all rows of the windows before it.
//  2. A pass runs after the operator has emitted the epoch's changes, so it retracts nothing.
//  3. The end of input makes no window final.
type byWindow struct {
	timeOf  func(key []byte) int64
	forgets bool
	spared  int64 // it takes no rows of the windows before this time
	sel     []int32

	forgotten  int64 // nothing is left of the windows before this time
	unfinished bool  // a pass continues in the next epoch
	kept, rows int   // the keys that the last pass has left, and the rows since
}

func (b *Builder) newByWindow(n *dsl.Node) *byWindow {
	if n.ByWindow == nil {
		return nil
	}
	w := &byWindow{timeOf: plan.KeyTime(n), spared: columnar.MinTime, forgotten: columnar.MinTime}
	// In a backfill rows come from scans, which no watermark orders. A silent table has yet to emit its rows.
	w.forgets = plan.Forgets(n) && b.env.Plan.Pipeline == nil && len(b.env.Plan.Silent) == 0
	if b.env.Spared != nil {
		if s, has := b.env.Spared(n); has {
			w.spared = plan.WindowStart(n, s.Before())
		}
	}
	return w
}

// admit returns the rows that the operator takes. One input of a join can have a window that is spared in the other.
func (w *byWindow) admit(b *columnar.Batch) *columnar.Batch {
	if w == nil {
		return b
	}
	w.rows += b.Len()
	if w.spared == columnar.MinTime {
		return b
	}
	w.sel = slices.DeleteFunc(slices.AppendSeq(w.sel[:0], b.Selected()), func(i int32) bool { return w.timeOf(b.Keys.Key(i)) < w.spared })
	if len(w.sel) == b.Len() {
		return b
	}
	return b.Select(w.sel)
}

// sweeping reports whether keys of final windows are left for later epochs.
func (w *byWindow) sweeping() bool { return w != nil && w.unfinished }

// forgetFinalWindows runs a pass if one is due. It is called after FlushEpoch has finished.
func (t *task) forgetFinalWindows() error {
	w := t.byWindow
	if w == nil || !w.forgets {
		return nil
	}
	open := plan.WindowStart(t.node, t.steps.watermark)
	if open == columnar.MaxTime || open <= w.forgotten || !w.unfinished && w.kept > freeKeys+keysPerRow*w.rows {
		w.unfinished = false
		return nil
	}
	pass := &operator.ForgetPass{Final: func(key []byte) bool { return w.timeOf(key) < open }, Room: forgottenPerEpoch + 2*w.rows, EpochFull: t.view.EpochFull}
	if op, ok := t.op.(operator.Forgetter); ok {
		if err := guard(t.node, func() error { return op.ForgetGroups(pass) }); err != nil {
			return err
		}
	}
	w.kept, w.rows = pass.Kept, 0
	w.unfinished = pass.Room == 0
	if !w.unfinished {
		w.forgotten = open
	}
	return nil
}
