package journal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// newTestJournal returns a journal of at most two small files.
func newTestJournal(t *testing.T, m *vfstest.Mem, eager bool) *Journal {
	t.Helper()
	if err := vfs.MkdirAll(m, "/data/"+Dir); err != nil {
		t.Fatal(err)
	}
	return New(Options{
		FS: m, DataDir: "/data", FileBytes: 64 << 10, Files: 2, Eager: eager,
		Wake: func() {}, HasSpace: func(int64) bool { return true }, Allocated: func(int) {},
		Transient: func(error) bool { return false }, Fail: func(err error) { t.Error(err) },
	})
}

// TestEagerJournalWaitsForItsFile: rounds bypassed the journal while its first file was
// being created in the background.
func TestEagerJournalWaitsForItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		j := newTestJournal(t, m, true)
		j.created = 1 // so that Put cannot create a second file instead
		m.Inject(func(op vfstest.Op, _ string) error {
			if op == vfstest.OpCreate {
				time.Sleep(time.Second)
			}
			return nil
		})
		j.requestFile()
		go j.Preallocate()
		synctest.Wait()
		var rec Record
		rec.Void(Key{topic, 0})
		if ok, err := j.Put(&rec); !ok || err != nil {
			t.Error("the round did not go to the journal:", err)
		}
	})
}

// TestJournalOfOneFileIsNeverShort: on a disk with room for one journal file, that
// file is reused right after the mark that frees it. Until the flusher had
// looked again, all new records named the mark as the oldest round that replay
// needs, also the one that overwrote it: after a power cut in that moment the node
// did not start, since a round was missing. The crash tests let the flusher run all
// the time, so this one does without.
func TestJournalOfOneFileIsNeverShort(t *testing.T) {
	m := vfstest.NewMem()
	j := newTestJournal(t, m, false)
	f, err := j.createFile(0)
	if err != nil {
		t.Fatal(err)
	}
	j.spare, j.created = f, j.o.Files
	put := func(entries int) {
		t.Helper()
		var rec Record
		for range entries {
			rec.entry(entryVoid, Key{topic, 0}, -1, -1, 0)
		}
		if ok, err := j.Put(&rec); !ok || err != nil {
			t.Fatal(ok, err)
		}
		if err := j.Sync(); err != nil {
			t.Fatal(err)
		}
		j.Complete()
		c, err := Read(m, "/data")
		if err != nil {
			t.Fatalf("after round %d: %v", j.round, err)
		}
		c.Close()
	}
	const threePages = 2 * PageSize / entryHeader
	put(threePages)
	for j.active.pos+3*PageSize <= j.active.size-PageSize {
		put(threePages)
	}
	full := j.active.pos
	j.needed.Store(j.done.Load() + 1) // the flusher's only turn
	put(threePages)
	if j.active.pos >= full {
		t.Fatal("the file was not reused")
	}
	for j.active.pos <= full {
		put(1)
	}
}
