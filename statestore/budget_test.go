package statestore

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestSharedBudget: each operator had an equal share, so five tiny ones stopped a large one
// that ran alone.
func TestSharedBudget(t *testing.T) {
	budget := NewBudget(8 << 20)
	view := func(name string) *View {
		s, err := Open(Options{FS: vfstest.NewMem(), Dir: "/state", Identity: testIdentity, Budget: budget})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		return restoreTask(t, s, []int32{0}, &changelog{}).View(name)
	}
	large, small := view("large"), view("small")
	if err := errors.Join(large.Charge(7<<20), small.Charge(1<<19)); err != nil {
		t.Fatal(err)
	}
	if small.HasRoom(0) {
		t.Error("there is room, although an operator is pressed")
	}
	if !large.Pressed() || small.Pressed() {
		t.Errorf("pressed: large %v, small %v", large.Pressed(), small.Pressed())
	}
	if err := errors.Join(large.Charge(72<<20), small.Charge(1<<20)); !errors.Is(err, ErrMemory) || !strings.Contains(err.Error(), "operator large holds 79 MiB") {
		t.Errorf("beyond what an epoch may overdraw: %v", err)
	}
	large.task.Release()
	if used, _ := budget.MemoryBytes(); used != 3<<19 {
		t.Errorf("%d bytes in use, want those of small alone", used)
	}
}

func TestOverdraw(t *testing.T) {
	s, err := Open(Options{FS: vfstest.NewMem(), Dir: "/state", Identity: testIdentity, MemoryBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	task.Overdraw()
	v := task.View("op")
	if v.EpochFull() {
		t.Error("an empty epoch is full")
	}
	if err := errors.Join(v.Charge(1<<30), v.Scratch().Charge(1<<30), v.Put(0, 0, []byte("k"), []byte("v"))); err != nil {
		t.Error(err)
	}
	if !v.Pressed() || !v.EpochFull() || !task.OverBudget() {
		t.Error("an overdraft must still make operators free memory and end their steps")
	}
}
