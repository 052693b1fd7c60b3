package statestore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestDirectReadsAgainstAMap reads files of many blocks that batches, ingestions and compactions have written.
func TestDirectReadsAgainstAMap(t *testing.T) {
	const keys = 2000
	rng, s := newRand(t), openWithin(t, vfstest.NewMem(), NewBudget(0))
	defer s.Close()
	task, want := restoreTask(t, s, []int32{0, 1}, &changelog{}), map[string][]byte{}
	var all [][]byte
	for i := range keys { // some begin with others
		all = append(all, fmt.Appendf(appendPartition(nil, int32(i%2)), "\x01%d", i/2))
	}
	slices.SortFunc(all, bytes.Compare)
	change := func(w entryWriter) (err error) {
		for i, end := rng.IntN(keys/2), keys-rng.IntN(keys/2); i < end && err == nil; i += 1 + rng.IntN(3) {
			if key := all[i]; rng.IntN(4) == 0 {
				want[string(key)], err = nil, w.Delete(key, nil)
			} else {
				value := bytes.Repeat([]byte{byte(rng.Int())}, 1+rng.IntN(4<<rng.IntN(11)))
				want[string(key)], err = value, w.Set(key, value, nil)
			}
		}
		return err
	}
	rounds, answers := testseed.Size(30, 200), 0
	for round := range rounds {
		switch rng.IntN(5) {
		case 0:
			some := all[rng.IntN(keys-50):]
			maps.DeleteFunc(want, func(key string, _ []byte) bool { return key >= string(some[0]) && key < string(some[50]) })
			must(t, task.write(func(b writeBatch) error { return b.DeleteRange(some[0], some[50], nil) }))
		case 1, 2:
			must(t, task.write(func(b writeBatch) error { return errors.Join(change(b), change(b)) }))
		default:
			must(t, task.ingest(change))
		}
		for n, i := range rng.Perm(keys) {
			if round%10 == 9 && n == keys/2 {
				must(t, database(s).Compact(t.Context(), all[0], all[keys-1], false))
				task.Commit() // closes the files
			}
			if got, answered := task.disk.direct.get(task, keyPartition(all[i]), all[i]); answered {
				if answers++; !bytes.Equal(got, want[string(all[i])]) {
					t.Fatalf("round %d: key %q is %x, want %x", round, all[i], got, want[string(all[i])])
				}
			}
		}
	}
	if answers < rounds*keys/2 {
		t.Errorf("only %d of %d keys were read directly", answers, rounds*keys)
	}
}

// coldTask returns a task whose keys are all on disk, and a function that reads and evicts them.
func coldTask(t *testing.T, fsys *vfstest.Mem) (task *Task, readAll func() error) {
	const keys = 2000
	s := openWithin(t, fsys, NewBudget(0))
	t.Cleanup(func() { must(t, s.Close()) })
	task = restoreTask(t, s, []int32{0}, &changelog{})
	must(t, putKeys(task, 1, keys), s.Flush())
	return task, func() error {
		for i := range keys {
			if value, err := task.View("a").Get(0, 0, fmt.Appendf(nil, "%d-0", i)); string(value) != "value" {
				return fmt.Errorf("key %d is %q: %w", i, value, err)
			}
		}
		return task.Evict()
	}
}

func TestIndexesReturnTheirMemory(t *testing.T) {
	for name, end := range map[string]func(*Task){
		"released": (*Task).Release,
		"unused": func(task *Task) {
			for range maxIdleEpochs {
				task.Commit()
			}
		},
	} {
		task, readAll := coldTask(t, vfstest.NewMem())
		must(t, readAll())
		held := task.budget.blocks.indexes.held()
		if end(task); held == 0 || task.budget.blocks.indexes != (indexBytes{}) {
			t.Errorf("%s: the indexes take %d bytes, and then %+v", name, held, task.budget.blocks.indexes)
		}
	}
}

func TestFilesOfAnotherFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // see inVirtualTime
		_, readAll := coldTask(t, vfstest.NewMem())
		must(t, readAll())
	})
}

func TestDirectReadMeetsDamage(t *testing.T) {
	fsys := vfstest.NewMem()
	_, readAll := coldTask(t, fsys)
	names, err := fsys.List("/state/db")
	must(t, err)
	name := "/state/db/" + names[slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") })]
	content, err := vfs.ReadFile(fsys, name, 1<<20)
	must(t, err)
	file, err := fsys.OpenWrite(name)
	must(t, err)
	_, err = file.WriteAt([]byte("V"), int64(bytes.LastIndex(content[:len(content)/2], []byte("value"))))
	must(t, err, file.Close())
	if err := readAll(); !errors.Is(err, ErrDamaged) {
		t.Errorf("a damaged block gives %v", err)
	}
}
