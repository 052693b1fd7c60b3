package dataflow

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// forgottenPerEpoch bounds the keys that a task removes in an epoch: 131,072, plus two for each row since its last pass.
	forgottenPerEpoch = 1 << 17
	// A pass reads all keys. So it is put off until it would read at most 16 keys (keysPerRow) for each row since the last
	// pass, plus 65,536 (freeKeys). That matters only if lateness keeps many windows open.
	keysPerRow = 16
	freeKeys   = 1 << 16
)

// byWindow removes final windows from the state of an operator whose keys contain a window (dsl.ByWindow). It is nil in the
// tasks of any other operator.
//
// Such an operator has no index by time. When a window has become final, a pass over all keys finds the keys to remove. So the
// state has the same format as any table's, and an execution's first pass also finds the keys that a backfill or an earlier
// release has left.
//
//  1. The operator passes a watermark on only after its rows. So a watermark follows all rows of the windows before it.
//  2. A pass runs after the operator has emitted the epoch's changes, so it retracts nothing.
//  3. The end of input makes no window final.
type byWindow struct {
	timeOf  func(key []byte) int64 // returns the time of a key's window
	forgets bool                   // passes run in this execution
	spared  int64                  // the operator gets no rows of the windows before this time; see plan.Spared
	sel     []int32

	forgotten  int64 // nothing is left of the windows before this time
	unfinished bool  // a pass continues in the next epoch
	kept, rows int   // the keys that the last pass has left, and the rows that have arrived since
}

func (b *Builder) newByWindow(n *dsl.Node) *byWindow {
	if n.ByWindow == nil {
		return nil
	}
	w := &byWindow{timeOf: plan.KeyTime(n), spared: columnar.MinTime, forgotten: columnar.MinTime}
	// In a backfill rows come from scans, which no watermark orders. A silent table (plan.Plan.Silent) has yet to emit its
	// rows.
	w.forgets = plan.DropsFinalWindows(n) && b.env.Plan.Pipeline == nil && len(b.env.Plan.Silent) == 0
	if b.env.Spared != nil {
		if s, has := b.env.Spared(n); has {
			w.spared = plan.WindowStart(n, s.Before())
		}
	}
	return w
}

// admit returns b without the rows of spared windows. Such rows can arrive, because one input of a join can still have a window
// that the other input can no longer complete.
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

// forgetFinalWindows removes the keys of final windows, if a pass is due. It is called after FlushEpoch has finished.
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
