package operatortest

import (
	"errors"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// spilling says when a trial has a budget of 0, under which every epoch evicts all state.
type spilling int

const (
	never spilling = iota
	always
	atTimes
)

const ampleBudget = 256 << 20

func (tr *trial) chooseBudget() {
	tr.budget = statestore.NewBudget(ampleBudget)
	if tr.rng != nil {
		tr.spills = spilling(tr.rng.IntN(3))
	}
	tr.changeBudget()
}

func (tr *trial) changeBudget() {
	switch {
	case tr.spills == always, tr.spills == atTimes && tr.chance(4):
		tr.budget.SetLimit(0)
	case tr.chance(3):
		tr.budget.SetLimit(ampleBudget)
	}
}

// evict runs between epochs.
func (tr *trial) evict() {
	tr.changeBudget()
	for _, inst := range tr.instances {
		if inst.task != nil {
			tr.must(inst.task.Evict())
		}
	}
}

// maxSteps ends a test whose operator makes no progress.
const maxSteps = 100_000

// advance passes a watermark on, in as many epochs as the operator needs. Anything can happen between them.
func (tr *trial) advance(t int64) {
	for steps := 0; !tr.attempt(t); steps++ {
		if steps == maxSteps {
			tr.t.Fatalf("Watermark(%d) is unfinished after %d epochs", t, steps)
		}
		tr.commit()
		switch {
		case tr.chance(10):
			tr.attempt(t)
			tr.abort()
		case tr.chance(20):
			tr.crash()
		case tr.chance(15):
			tr.checkpoint()
		case tr.chance(6):
			tr.step()
		}
	}
}

// checkForecast follows a commit. It runs an epoch without rows, whose watermark stays below NextDue.
func (tr *trial) checkForecast() {
	t := tr.watermark()
	for _, inst := range tr.instances {
		f, ok := inst.op.(operators.Forecaster)
		if !ok {
			return
		}
		next := f.NextDue()
		if searcher, exact := f.(operator.DueSearcher); exact && t != columnar.MaxTime {
			next = max(next, tr.firstDue(searcher, t))
		}
		t = min(t, max(next, columnar.MinTime+1)-1)
	}
	if t <= tr.given || t == columnar.MaxTime {
		return
	}
	had := len(tr.out.committed)
	tr.attempt(t)
	tr.commitOne()
	if len(tr.out.committed) > had {
		tr.t.Errorf("row %q was emitted at the watermark %d, which is below NextDue", tr.out.committed[had].text, t)
	}
}

// firstDue returns a watermark below which a search up to t rules out a result.
func (tr *trial) firstDue(op operator.DueSearcher, t int64) int64 {
	s := forecast.New(t)
	if err := op.SearchDue(s); err != nil {
		tr.t.Fatalf("SearchDue: %v", err)
	}
	if s.Last != columnar.MinTime {
		return columnar.MinTime
	}
	return s.Next
}

// attempt fires timers and passes a watermark on, and reports whether all instances have finished with it.
func (tr *trial) attempt(t int64) (finished bool) {
	tr.flushCombiners()
	finished, tr.given = true, max(tr.given, t)
	for _, inst := range tr.instances {
		finished = tr.finishes(inst, t) && finished
	}
	if finished && tr.plan.Timing != nil && !tr.c.NoEventTime && t != columnar.MaxTime && t > columnar.MinTime+tr.plan.Timing.Hold {
		tr.out.forwarded = max(tr.out.forwarded, t-tr.plan.Timing.Hold)
	}
	return finished
}

func (tr *trial) finishes(inst *instance, t int64) bool {
	if !tr.loaded(inst) {
		return false
	}
	if tr.c.NoEventTime && t != columnar.MaxTime {
		return true
	}
	if w, ok := inst.op.(operator.TableWatcher); ok && !tr.finished("TableWatermark", w.TableWatermark(max(t, tr.tableWatermark()), tr.out)) {
		return false
	}
	tr.fire(inst, t)
	return tr.finished("Watermark", inst.op.Watermark(t, tr.out))
}

// loaded tells a lookup that its table is loaded, until it has finished with that.
func (tr *trial) loaded(inst *instance) bool {
	if inst.awaiting {
		inst.awaiting = !tr.finished("TableLoaded", inst.op.(operator.TableLoader).TableLoaded(tr.out))
	}
	return !inst.awaiting
}

func (tr *trial) finished(call string, err error) bool {
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		tr.t.Fatalf("%s: %v", call, err)
	}
	return err == nil
}

func (tr *trial) fire(inst *instance, upTo int64) {
	if inst.task == nil {
		return
	}
	view := inst.task.View("under_test")
	for {
		partition, t, key, ok, err := view.PopTimer(upTo)
		if err != nil {
			tr.t.Fatal(err)
		}
		if !ok {
			return
		}
		if err := inst.op.Timer(partition, key, t, tr.out); err != nil {
			tr.t.Fatalf("Timer(%d, %q, %d): %v", partition, key, t, err)
		}
	}
}
