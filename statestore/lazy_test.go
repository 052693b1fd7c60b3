package statestore

import (
	"errors"
	"path"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
)

func TestLazyStoreGetsItsDatabaseAtTheFirstEviction(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for memory, evicts := range map[int64]bool{0: true, 1 << 20: false} {
		o := Options{FS: vfs.Memory(), Dir: "/state", Identity: testIdentity, Budget: NewBudget(memory), Lazy: true}
		s, err := Open(o)
		must(err)
		task, err := s.Task([]int32{0})
		must(err, task.Load())
		v := task.View("op")
		must(v.Put(0, 0, []byte("key"), []byte("value")))
		task.Commit()
		must(task.Evict(), s.Flush())
		value, err := v.Get(0, 0, []byte("key"))
		must(err)
		_, missing := o.FS.Stat(path.Join(o.Dir, databaseDir))
		if string(value) != "value" || (missing == nil) != evicts || (s.DiskBytes() > 0) != evicts {
			t.Errorf("in %d bytes: %q, %d bytes on disk, the database: %v", memory, value, s.DiskBytes(), missing)
		}
		must(s.Close())
	}
}
