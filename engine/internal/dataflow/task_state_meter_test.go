package dataflow

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// TestStateCountersSpanExecutions: a state task survives an abort and is replaced by a restore. Neither
// may lower a counter, or count the same work again.
func TestStateCountersSpanExecutions(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	store, err := statestore.Open(statestore.Options{
		FS: vfstest.NewMem(), Dir: "/state", Budget: statestore.NewBudget(0), Identity: statestore.Identity{Pipeline: "p", Partitions: 1},
	})
	must(err)
	defer store.Close()
	var stats monitor.Node
	// execution reads one evicted key, and leaves another on disk.
	execution := func(state *statestore.Task) {
		m, view := newStateMeter(&stats, []*task{{state: state}}), state.View("op")
		must(view.Put(0, 0, []byte("a"), []byte("1")), view.Put(0, 0, []byte("b"), []byte("2")))
		must(state.Changes(func(int32, []byte, []byte) error { return nil }))
		state.Commit()
		must(state.Evict())
		_, err := view.Get(0, 0, []byte("a"))
		must(err)
		m.measure()
		m.count()
	}
	first, err := store.Task([]int32{0})
	must(err)
	execution(first)
	if keys, onDisk := stats.StateKeys.Load(), stats.StateKeysOnDisk.Load(); keys != 2 || onDisk != 1 {
		t.Errorf("%d keys, %d of them on disk", keys, onDisk)
	}
	execution(first)
	before := first.Usage()
	first.Release()
	second, err := store.Task([]int32{0})
	must(err)
	must(second.Load())
	execution(second)
	after := second.Usage()
	misses, evictions, stalled := stats.StateMisses.Load(), stats.StateEvictions.Load(), stats.StateStalled.Load()
	if after.Misses == 0 || after.Evicted == 0 ||
		misses != before.Misses+after.Misses || evictions != before.Evicted+after.Evicted || stalled != int64(before.Stalled+after.Stalled) {
		t.Errorf("%d misses, %d evictions and %d ns, from %+v and %+v", misses, evictions, stalled, before, after)
	}
}
