package statestore

import (
	"errors"
	"path"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
)

// TestForkLeavesNoTrace: what is evicted to a fork is gone after Close, and after a crash, which leaves
// both directories behind.
func TestForkLeavesNoTrace(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for _, crash := range []bool{false, true} {
		o := Options{FS: vfs.Memory(), Dir: "/state", Identity: testIdentity, Budget: NewBudget(0)}
		log := &changelog{records: map[int32][]logRecord{}}
		s, err := Open(o)
		must(err)
		task := restoreTask(t, s, []int32{0}, log)
		v := task.View("op")
		must(v.Put(0, 0, []byte("changed"), []byte("old")), v.Put(0, 1, []byte("dropped"), []byte("old")))
		appendChanges(t, task, log)
		must(task.Checkpoint(log.positions(1)), task.Evict())

		must(v.Put(0, 0, []byte("changed"), []byte("new")), v.Put(0, 0, []byte("added"), []byte("new")), v.Drop(1), s.Fork())
		task.Commit()
		must(task.Evict(), s.Flush())
		check := func(changed, added, dropped string) {
			t.Helper()
			a, err1 := v.Get(0, 0, []byte("changed"))
			got := string(a)
			b, err2 := v.Get(0, 0, []byte("added"))
			got += " " + string(b)
			c, err3 := v.Get(0, 1, []byte("dropped"))
			if must(err1, err2, err3); got+" "+string(c) != changed+" "+added+" "+dropped {
				t.Errorf("crash %t: the values are %q and %q, want %q, %q and %q", crash, got, c, changed, added, dropped)
			}
		}
		check("new", "new", "")
		if task.Release(); crash {
			must(s.db.Close(), s.lock.Close())
		} else {
			must(s.Close())
		}

		s, err = Open(o)
		must(err)
		task, err = s.Task([]int32{0})
		must(err, task.Load())
		v = task.View("op")
		check("old", "", "old")
		if _, err := o.FS.Stat(path.Join(o.Dir, originDir)); err == nil {
			t.Errorf("crash %t: %s is left", crash, originDir)
		}
		must(s.Close())
	}
}
