package operatortest

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/statestore"
)

// A trial runs from open to a crash or the end of input, and reopens after each crash.

// open opens the store on fsys, restores the state and creates the instances.
func (tr *trial) open(fsys *vfstest.Mem) {
	tr.fsys = fsys
	if tr.plan.Key == nil {
		tr.instances = []*instance{{}}
		tr.start(tr.instances[0])
		return
	}
	store, err := statestore.Open(statestore.Options{FS: fsys, Dir: "/state", Budget: tr.budget, Logger: slog.New(slog.DiscardHandler),
		Identity: statestore.Identity{Pipeline: "operatortest", Partitions: statePartitions}})
	tr.must(err)
	tr.store, tr.instances = store, nil
	tasks := 1
	if tr.rng != nil {
		tasks += tr.rng.IntN(3)
	}
	for range tasks {
		tr.instances = append(tr.instances, &instance{})
	}
	for p := range int32(statePartitions) {
		inst := tr.instances[int(p)%tasks]
		inst.partitions = append(inst.partitions, p)
	}
	for _, inst := range tr.instances {
		tr.restore(inst)
		tr.start(inst)
	}
}

// restore loads an instance's state from disk and replays the changelog.
func (tr *trial) restore(inst *instance) {
	task, err := tr.store.Task(inst.partitions)
	tr.must(err)
	tr.must(task.Load())
	inst.task = task
	for _, p := range inst.partitions {
		pos, _ := task.Position(p)
		for _, c := range tr.changelog[p][pos.Offset:] {
			tr.must(task.Restore(p, c.key, c.value))
		}
		tr.must(task.Evict())
	}
}

// start creates and opens an operator.
func (tr *trial) start(inst *instance) {
	op, err := tr.plan.New()
	if err != nil {
		tr.t.Fatalf("New: %v", err)
	}
	inst.op = op
	if _, ok := op.(operator.TableLoader); tr.plan.Lookup && !ok {
		tr.t.Fatalf("the plan sets Lookup, but the operator does not implement operator.TableLoader")
	}
	ctx := &operators.Context{Name: "under_test"}
	if inst.task != nil {
		ctx.State = inst.task.View("under_test")
		tr.must(operator.CheckLayout(tr.plan, ctx.State))
	}
	if err := op.Open(ctx); err != nil {
		tr.t.Fatalf("Open: %v", err)
	}
	if tr.plan.ReadsClock { // it stands at 1970
		tr.must(op.(operator.ClockReader).SetClock(0))
	}
	inst.awaiting = tr.plan.Lookup
	tr.loaded(inst) // its sources hold nothing at the start
}

// commit ends the epoch, and further ones until no FlushEpoch is unfinished. Rows and faults can come in between.
func (tr *trial) commit() {
	for steps := 0; !tr.commitOne(); steps++ {
		switch {
		case steps == maxSteps:
			tr.t.Fatalf("FlushEpoch is unfinished after %d epochs", steps)
		case tr.chance(10):
			tr.abort()
		case tr.chance(20):
			tr.crash()
		case tr.chance(4):
			tr.step()
		}
	}
}

// commitOne writes the changelog and commits output and positions. It reports whether all instances have finished.
func (tr *trial) commitOne() (finished bool) {
	tr.flushCombiners()
	finished = true
	tr.epoch++
	for _, inst := range tr.instances {
		if s, ok := inst.op.(operators.EpochFlusher); ok {
			finished = tr.finished("FlushEpoch", s.FlushEpoch(tr.out)) && finished
		}
		if inst.task == nil {
			continue
		}
		err := inst.task.Changes(func(p int32, key, value []byte) error {
			tr.changelog[p] = append(tr.changelog[p], change{slices.Clone(key), slices.Clone(value)})
			return nil
		})
		tr.must(err)
		inst.task.Commit()
	}
	tr.evict()
	for _, s := range tr.streams {
		s.committed = s.taken
	}
	tr.out.commit()
	tr.forwarded = tr.out.forwarded
	tr.checkReads()
	return finished
}

// abort rolls the epoch back: instances are recreated and rows will be replayed.
func (tr *trial) abort() {
	tr.rewind() // first, since a lookup can emit when it starts
	for _, inst := range tr.instances {
		tr.closeOperator(inst)
		if inst.task != nil {
			inst.task.Abort()
		}
		tr.start(inst)
	}
}

func (tr *trial) rewind() {
	for _, s := range tr.streams {
		s.taken = s.committed
	}
	clear(tr.combiners[:])
	tr.out.abort()
	tr.out.forwarded = tr.forwarded
}

// crash restarts the trial on whatever survived on disk, or on an empty disk.
func (tr *trial) crash() {
	fsys := tr.fsys
	switch tr.rng.IntN(3) {
	case 0:
		fsys = vfstest.NewMem()
	case 1:
		fsys = fsys.CrashClone(tr.rng)
	}
	tr.stop()
	tr.rewind()
	tr.open(fsys)
}

func (tr *trial) checkpoint() {
	tr.commit()
	at := map[int32]statestore.Position{}
	for p := range int32(statePartitions) {
		at[p] = statestore.Position{Offset: int64(len(tr.changelog[p])), Epoch: tr.epoch, Time: time.Unix(0, 0)}
	}
	for _, inst := range tr.instances {
		if inst.task == nil {
			return
		}
		tr.must(inst.task.Checkpoint(at))
	}
	if tr.rng.IntN(2) == 0 {
		tr.must(tr.store.Flush())
	}
}

// stop closes all instances and the store.
func (tr *trial) stop() {
	for _, inst := range tr.instances {
		tr.closeOperator(inst)
		if inst.task != nil {
			inst.task.Release()
		}
	}
	if tr.store != nil {
		if err := tr.store.Close(); err != nil {
			tr.t.Fatal(fmt.Errorf("close the store: %w", err))
		}
		tr.store = nil
	}
}

func (tr *trial) closeOperator(inst *instance) {
	if err := inst.op.Close(); err != nil {
		tr.t.Errorf("Close: %v", err)
	}
}

func (tr *trial) must(err error) {
	tr.t.Helper()
	if err != nil {
		tr.t.Fatal(err)
	}
}
