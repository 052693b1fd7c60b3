package statestore

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestOpenRefusesWhatIsNotItsOwn(t *testing.T) {
	fsys := vfstest.NewMem()
	s := openStore(t, fsys)
	if _, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity}); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("a held directory: %v", err)
	}
	if err := errors.Join(s.Close(), s.Close()); err != nil {
		t.Fatal(err)
	}
	other := func(change func(*Identity)) Identity {
		id := testIdentity
		change(&id)
		return id
	}
	for name, id := range map[string]Identity{
		"cluster":    other(func(id *Identity) { id.ClusterID = "other" }),
		"pipeline":   other(func(id *Identity) { id.Pipeline = "other" }),
		"changelog":  other(func(id *Identity) { id.ChangelogTopicID[3] = 9 }),
		"partitions": other(func(id *Identity) { id.Partitions = 7 }),
	} {
		_, err := Open(Options{FS: fsys, Dir: "/state", Identity: id})
		if !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), `pipeline "p"`) || strings.Contains(err.Error(), "\n") {
			t.Errorf("another %s: %v", name, err)
		}
	}
	openStore(t, fsys).Close() // none of the failed opens changed it

	if err := vfs.WriteFile(fsys, "/state/identity", []byte("millrace-state 2\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity}); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "version 2") {
		t.Errorf("a newer directory: %v", err)
	}
	if err := vfs.MkdirAll(fsys, "/home"); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFile(fsys, "/home/thesis.tex", []byte("x")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Options{FS: fsys, Dir: "/home", Identity: testIdentity}); !errors.Is(err, ErrIdentity) || !strings.Contains(err.Error(), "thesis.tex") {
		t.Errorf("somebody's directory: %v", err)
	}
}

func TestTasksShareNoPartition(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	a, err := s.Task([]int32{1, 0})
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range [][]int32{{0}, {2, 2}, {-1}, {testPartitions}} {
		if _, err := s.Task(bad); err == nil {
			t.Errorf("Task(%v) is given", bad)
		}
	}
	if err := a.View("x").Put(2, 0, nil, nil); err == nil {
		t.Error("a write to a partition of nobody")
	}
	a.Release()
	a.Release()
	if _, err := s.Task([]int32{0, 1, 2}); err != nil {
		t.Errorf("after release: %v", err)
	}
}

// TestMemoryBudget fills a store beyond its budget: first the advice, then an error
// that says what to do, and after the abort everything is as before.
// putResident is Put for a family of View.Tables, which must fit.
func putResident(v *View, ns int64, key, value []byte) error {
	ts, err := v.Tables(0, kvLayout)
	if err != nil {
		return err
	}
	slot, err := ts.At(ns).upsertKey(0, key, xxh3.Hash(key))
	if err != nil {
		return err
	}
	return ts.At(ns).SetBlob(slot, 0, value)
}

func TestMemoryBudget(t *testing.T) {
	s, err := Open(Options{FS: vfstest.NewMem(), Dir: "/state", Identity: testIdentity, MemoryBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	v := task.View("op")
	value := make([]byte, 1000)
	if err := v.Put(0, 7, []byte("first"), value); err != nil {
		t.Fatal(err)
	}
	task.Commit()
	advised := false
	for i := 0; err == nil; i++ {
		if i > 2000 {
			t.Fatal("2 MB went into a budget of 1 MiB")
		}
		advised = advised || task.OverBudget()
		err = putResident(v, 8, []byte{byte(i), byte(i >> 8)}, value)
	}
	if !errors.Is(err, ErrMemory) || !strings.Contains(err.Error(), "operator op") || !strings.Contains(err.Error(), "options.state_memory") {
		t.Errorf("beyond the budget: %v", err)
	}
	if !advised {
		t.Error("OverBudget never said so")
	}
	task.Abort()
	if got, _ := v.Get(0, 7, []byte("first")); len(got) != 1000 {
		t.Errorf("the committed value has %d bytes", len(got))
	}
	if ts, _ := v.Tables(0, kvLayout); ts.Lookup(8) != nil {
		t.Error("an aborted value is there")
	}
	task.Release()
	if used, _ := s.MemoryBytes(); used != 0 {
		t.Errorf("%d bytes in use after release", used)
	}
}

// TestAbortsLeaveNoGarbage: an epoch that aborts over and over, as a poison row makes
// it, takes no more memory than one.
func TestAbortsLeaveNoGarbage(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	v := task.View("op")
	if err := v.Put(0, 1, []byte("k"), make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
	task.Commit()
	var first int64
	for i := range testseed.Size(30, 200) {
		for j := range 50 {
			value := make([]byte, 10_000)
			value[0] = byte(i)
			if err := v.Put(0, 1, []byte{byte(j)}, value); err != nil {
				t.Fatal(err)
			}
			if err := v.Put(0, 2, []byte("a key of its own, and a long one"), value); err != nil {
				t.Fatal(err)
			}
		}
		task.Abort()
		if used, _ := s.MemoryBytes(); i == 3 {
			first = used
		} else if i > 3 && used != first {
			t.Fatalf("after abort %d the store uses %d bytes, after abort 3 %d", i, used, first)
		}
	}
}

// TestOverwritesAreCompacted: values written over and over leave garbage that is
// cleared away between epochs, without harm to what lives.
func TestOverwritesAreCompacted(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	v := task.View("op")
	for epoch := range 300 {
		for j := range 20 {
			value := make([]byte, 1000+epoch)
			value[len(value)-1] = byte(epoch + j)
			if err := v.Put(0, 1, []byte{byte(j)}, value); err != nil {
				t.Fatal(err)
			}
		}
		task.Commit()
	}
	if used, _ := s.MemoryBytes(); used > 1<<20 {
		t.Errorf("26 kB of values take %d bytes", used)
	}
	for j := range 20 {
		if got, _ := v.Get(0, 1, []byte{byte(j)}); len(got) != 1299 || got[1298] != byte(299+j) {
			t.Fatalf("key %d has %d bytes", j, len(got))
		}
	}
}

// TestFullStateComesBack: state that nearly fills the budget loads, from disk or from
// the changelog, although it is there twice while it gets its layout.
func TestFullStateComesBack(t *testing.T) {
	fsys := vfstest.NewMem()
	o := Options{FS: fsys, Dir: "/state", Identity: testIdentity, MemoryBytes: 1 << 20}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	log := &changelog{records: map[int32][]logRecord{}}
	task := restoreTask(t, s, []int32{0}, log)
	keys := 0
	for ; err == nil; keys++ {
		err = putResident(task.View("op"), 0, []byte{byte(keys), byte(keys >> 8)}, make([]byte, 100))
		if err == nil {
			commitEpoch(t, task, log, 1)
		}
	}
	task.Abort()
	keys--
	if err := task.Checkpoint(log.positions(1)); err != nil {
		t.Fatal(err)
	}
	task.Release()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, disk := range []*vfstest.Mem{fsys, vfstest.NewMem()} {
		o.FS = disk
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		task := restoreTask(t, s, []int32{0}, log)
		ts, err := task.View("op").Tables(0, kvLayout)
		if err != nil {
			t.Fatal(err)
		}
		if slot, ok := ts.At(0).Find(0, []byte{1, 0}); !ok || len(ts.At(0).Blob(slot, 0)) != 100 {
			t.Error("a value is lost")
		}
		if got := task.Stats().Keys; got != int64(keys) {
			t.Errorf("%d keys of %d", got, keys)
		}
		task.Release()
		if used, _ := s.MemoryBytes(); used != 0 {
			t.Errorf("%d bytes in use after release", used)
		}
		s.Close()
	}
}

// TestCheckpointOnADiskThatRefuses: a task that wrote its state back to a disk that takes
// nothing waited for it forever, and the process did not end when it was told to.
func TestCheckpointOnADiskThatRefuses(t *testing.T) {
	fsys := vfstest.NewMem()
	s, err := Open(Options{FS: fsys, Dir: "/state", Identity: testIdentity, Logger: slog.New(slog.DiscardHandler), MemTableBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	s.minFile = 1 << 30 // files would fail at once; see TestFaultsOfAnIngestion
	log := &changelog{records: map[int32][]logRecord{}}
	task := restoreTask(t, s, []int32{0}, log)
	value := make([]byte, 1<<20)
	for i := range 64 {
		if err := task.View("op").Put(0, 0, []byte{byte(i)}, value); err != nil {
			t.Fatal(err)
		}
	}
	task.Commit()
	fsys.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpCreate {
			return errors.New("no space left on device")
		}
		return nil
	})
	if err := task.BeginCheckpoint(map[int32]Position{0: {Offset: 1, Epoch: 1}}); err != nil {
		t.Fatal(err)
	}
	for range 70 {
		if done, err := task.StepCheckpoint(1 << 20); done || err != nil {
			t.Fatalf("the disk refuses everything, and the checkpoint says %v, %v", done, err)
		}
	}
	fsys.Inject(nil)
	for done := false; !done; {
		if done, err = task.StepCheckpoint(1 << 62); err != nil {
			t.Fatal(err)
		}
		s.Flush() // the first may still tell of the failure
	}
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Error(err)
	}
}

// Tests in virtual time crashed with "send on synctest channel from outside bubble", once two of them
// had written a file of several blocks.
func TestStoresInVirtualTime(t *testing.T) {
	if inVirtualTime() {
		t.Error("real time is taken for virtual")
	}
	synctest.Test(t, func(t *testing.T) {
		if !inVirtualTime() {
			t.Error("virtual time is taken for real")
		}
	})
}

// TestSupersede: a pipeline that was deleted and deployed again could not start on a worker's old directory.
func TestSupersede(t *testing.T) {
	fsys := vfstest.NewMem()
	open := func(change func(*Identity)) error {
		id := testIdentity
		change(&id)
		s, err := Open(Options{FS: fsys, Dir: "/state", Identity: id, Supersede: true})
		if err != nil {
			return err
		}
		return s.Close()
	}
	const trace = "/state/db/trace"
	if err := errors.Join(open(func(*Identity) {}), vfs.WriteFile(fsys, trace, nil)); err != nil {
		t.Fatal(err)
	}
	if err := open(func(id *Identity) { id.ClusterID, id.ChangelogTopicID[3] = "other", 9 }); !errors.Is(err, ErrIdentity) {
		t.Errorf("on another cluster: %v", err)
	}
	if _, err := fsys.Stat(trace); err != nil {
		t.Errorf("a refusal has changed the directory: %v", err)
	}
	if err := open(func(id *Identity) { id.ChangelogTopicID[3], id.Partitions = 9, 7 }); err != nil {
		t.Fatal(err)
	}
	if _, err := fsys.Stat(trace); err == nil {
		t.Error("the old database remains")
	}
}
