// Package journal is a write-ahead log that makes appends to many partitions durable
// with one sync. It needs only a file system: the caller decides what to journal, syncs
// the segments later, and applies the entries that Read finds after a crash.
//
//	rec.Add(key, epoch, base, batches)
//	ok, err := j.Put(&rec) // not ok: no space, sync the segments instead
//	j.MarkLive(key)
//	err = j.Sync()
//	j.Complete()
//	j.Advance(j.Completed() + 1) // later, once the segments are synced
package journal

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// Names in the data directory.
const (
	Dir        = "journal"
	ClearedDir = "journal.done" // a journal that Clear is removing
)

// Options configures a Journal. All fields but Eager are required.
type Options struct {
	FS        vfs.FS
	DataDir   string // the parent of Dir
	FileBytes int64  // size of each file, a multiple of PageSize
	Files     int    // maximum number of files, at least 2
	Eager     bool   // Put waits for a new file instead of reporting no space
	Logger    *slog.Logger

	Wake      func()                 // asks the caller to Preallocate, sync what is Due, and Advance; must not block
	HasSpace  func(bytes int64) bool // reports whether a new file may take that much space
	Allocated func(bytes int)        // accounts for a new file
	Transient func(error) bool       // tells a lack of space or resources from a disk failure and from nil
	Fail      func(error)            // receives disk failures that no call returns
}

// Journal makes many small appends durable with one sync.
//
// A sync costs about the same regardless of size, so syncing each segment makes a commit
// round over a thousand partitions wait for a thousand syncs. The journal is a few
// preallocated files, overwritten in rotation. All appends of a round form one record,
// made durable by one sync with no metadata update. Segments are still written at append
// time but synced later. After a crash, replay restores what they lost before any
// partition opens.
//
//  1. Durable data is in a synced segment or in a record that replay still reads. One
//     goroutine writes the records, and syncs each before it writes the next.
//  2. An entry carries its log's previous end offset, which was durable when the round
//     ended. A log that ends below its first entry has therefore lost durable data,
//     unless the entry is in the last round, which may not have ended.
//  3. Each record names the oldest round that replay needs; all earlier entries are in
//     synced segments. Rounds are numbered consecutively, so a missing one is detected.
//  4. A file is overwritten only when all rounds in it lie below the oldest one that
//     a synced record names.
//  5. Before a truncation or reset, the caller syncs the log's segments and then durably
//     voids its entries. A deletion voids them after renaming the directory, and holds
//     the log's rounds until then (see Hold).
//  6. The journal is optional. A round that does not fit syncs its segments instead, so a
//     full disk costs no durability.
//  7. Client data cannot pass for a record, because headers carry a secret per-process salt.
//  8. The journal is empty after a clean shutdown and after replay. One directory rename
//     empties it.
type Journal struct {
	o       Options
	salt    [8]byte
	written atomic.Int64 // bytes of all records

	// Owned by the writing goroutine, the only caller of Put, Complete, MarkLive, IsLive,
	// Round and Disabled.
	active        *file
	files         []*file
	round         uint64         // of the record written last
	writtenOldest uint64         // oldest needed round in the last record written
	oldest        uint64         // the same in the last synced record; earlier rounds are obsolete
	marked        uint64         // round of the last mark (see writeMark)
	live          map[Key]uint64 // the last round that has an entry of a log
	disabled      bool           // an overwrite failed for lack of space
	firstRounds   []uint64       // first round of each recent file, the active file last

	due    atomic.Uint64 // see Due
	done   atomic.Uint64 // see Completed
	needed atomic.Uint64 // see Needed

	creating chan struct{} // held while a file is created

	mu      sync.Mutex
	spare   *file     // guarded by mu: filled and not used yet
	created int       // guarded by mu: number of files
	wanted  bool      // guarded by mu: another file was requested
	failed  time.Time // guarded by mu: when creating a file last failed

	held map[Key]uint64 // guarded by mu: see Hold
}

// file is one fixed-size journal file.
type file struct {
	f    vfs.File
	size int64
	pos  int64  // where the next record goes
	last uint64 // the last round in it
}

// New returns an empty journal. It creates its files on demand.
func New(o Options) *Journal {
	j := &Journal{o: o, oldest: 1, creating: make(chan struct{}, 1), live: map[Key]uint64{}, held: map[Key]uint64{}}
	rand.Read(j.salt[:]) //nolint:errcheck // it never fails (Go 1.24)
	j.needed.Store(1)
	return j
}

// Round returns the round of the last record written.
func (j *Journal) Round() uint64 { return j.round }

// Disabled reports whether the journal is out of use because an overwrite failed.
func (j *Journal) Disabled() bool { return j.disabled }

// WrittenBytes returns the size of all records written by Put.
func (j *Journal) WrittenBytes() int64 { return j.written.Load() }

// MarkLive notes that the last record written has batches of a log; see IsLive.
func (j *Journal) MarkLive(id Key) { j.live[id] = j.round }

// Put writes a record without syncing it. ok is false if the journal has no space; the
// caller then syncs the segments instead.
func (j *Journal) Put(rec *Record) (ok bool, err error) {
	if j.disabled || !j.ensureSpace(inPages(len(rec.buf))) {
		return false, nil
	}
	j.writtenOldest = j.oldestNeeded()
	rec.buf = finalizeRecord(rec.buf, recordHead{count: rec.count, salt: j.salt, round: j.round + 1, oldest: j.writtenOldest})
	if _, err := j.active.f.WriteAt(rec.buf, j.active.pos); j.o.Transient(err) {
		j.disable(err)
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("write journal: %w", err)
	}
	j.written.Add(int64(len(rec.buf)))
	j.active.pos += int64(len(rec.buf))
	j.round++
	j.active.last = j.round
	return true, nil
}

// disable stops using a journal after a failed overwrite, as on a full copy-on-write file
// system. The record may or may not reach the disk, so no other may follow it.
func (j *Journal) disable(err error) {
	j.disabled = true
	j.o.Logger.Warn("the journal cannot be overwritten, as on a full disk that copies on write; segments are synced instead until the next start",
		"dir", j.o.DataDir, "error", err)
}

// oldestNeeded returns the oldest round that replay needs. It skips a mark, whose file
// can be reused immediately, before the next Advance.
func (j *Journal) oldestNeeded() uint64 {
	needed := j.needed.Load()
	if needed == j.marked {
		needed++
	}
	return needed
}

// Sync makes the last record durable. It may run in parallel with the round's segment
// syncs; call Complete after all of them.
func (j *Journal) Sync() error {
	if err := j.active.f.SyncData(); err != nil {
		return fmt.Errorf("sync journal: %w", err)
	}
	return nil
}

// Complete ends the round once its record is durable and applied to the logs. Rounds
// below the oldest that the record names are now obsolete.
func (j *Journal) Complete() {
	j.oldest = j.writtenOldest
	j.done.Store(j.round)
}

// ensureSpace reports whether a record fits the active file, rotating first if necessary.
func (j *Journal) ensureSpace(size int64) bool {
	a := j.active
	if a == nil || a.pos+size > a.size-PageSize {
		if !j.rotate() {
			return false
		}
		a = j.active
	} else if a.pos > a.size/2 {
		j.requestFile()
	}
	return a.pos+size <= a.size-PageSize
}

// rotate switches to a reusable or new file and reports whether there was one.
func (j *Journal) rotate() bool {
	f := j.reusableFile()
	if f == nil {
		if f = j.takeSpare(); f == nil {
			j.due.Store(j.round + 1)
			j.o.Wake()
			return false
		}
	}
	f.pos = PageSize
	j.active = f
	// The newer half of the files can wait, so that one segment sync covers more rounds. The
	// older half is due, so that a reusable file is always ready.
	j.firstRounds = append(j.firstRounds, j.round+1)
	if wait := j.o.Files / 2; len(j.firstRounds) > wait {
		j.firstRounds = slices.Clone(j.firstRounds[len(j.firstRounds)-wait:])
		j.due.Store(max(j.due.Load(), j.firstRounds[0]))
		j.o.Wake()
	}
	for id, round := range j.live {
		if round < j.oldest {
			delete(j.live, id)
		}
	}
	return true
}

// reusableFile returns a file that replay does not need, or nil. It picks the full active
// file only if there is no other.
func (j *Journal) reusableFile() *file {
	needed := j.needed.Load()
	free := j.active
	for _, f := range j.files {
		if f != j.active && f.last < needed {
			free = f
		}
	}
	if free == nil || free.last >= needed || free.last >= j.oldest && !j.writeMark() {
		return nil
	}
	return free
}

// writeMark syncs an empty record that names the oldest needed round, and leaves the
// active file full. Each file's last page is reserved for this, so that a completely full
// journal can still free a file.
func (j *Journal) writeMark() bool {
	a := j.active
	if j.disabled || a.pos+PageSize > a.size {
		return false
	}
	j.writtenOldest = j.oldestNeeded()
	rec := finalizeRecord(make([]byte, recordHeader, PageSize), recordHead{salt: j.salt, round: j.round + 1, oldest: j.writtenOldest})
	_, err := a.f.WriteAt(rec, a.pos)
	if j.o.Transient(err) {
		j.disable(err)
		return false
	}
	if err == nil {
		err = j.Sync()
	}
	if err != nil {
		j.o.Fail(fmt.Errorf("mark journal: %w", err))
		return false
	}
	j.round++
	j.marked = j.round
	a.pos, a.last = a.size, j.round
	j.Complete()
	return true
}

// IsLive reports whether replay would find entries of a log.
func (j *Journal) IsLive(id Key) bool { return j.live[id] >= j.oldest }

// Close closes the files. If flushed is set, all entries are in synced segments, and it
// clears the journal.
func (j *Journal) Close(flushed bool) error {
	j.mu.Lock()
	files := j.files
	if j.spare != nil {
		files = append(files, j.spare)
	}
	j.files = nil
	j.active = nil
	j.spare = nil
	j.mu.Unlock()
	for _, f := range files {
		_ = f.f.Close() // acknowledged records are already synced
	}
	if !flushed {
		return nil
	}
	return Clear(j.o.FS, j.o.DataDir)
}

// Clear atomically empties the journal in a data directory.
func Clear(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir + "/" + Dir)
	if err != nil || len(names) == 0 {
		return err
	}
	if err := fsys.Rename(dir+"/"+Dir, dir+"/"+ClearedDir); err != nil {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	if err := fsys.RemoveAll(dir + "/" + ClearedDir); err != nil {
		return err
	}
	return vfs.MkdirAll(fsys, dir+"/"+Dir)
}

// Completed returns the last round for which Complete was called.
func (j *Journal) Completed() uint64 { return j.done.Load() }

// Due returns the round below which the caller should sync segments now, to free files.
func (j *Journal) Due() uint64 { return j.due.Load() }

// Needed returns the oldest round that any log still needs.
func (j *Journal) Needed() uint64 { return j.needed.Load() }

// Hold keeps round and all later rounds on behalf of a log until Release.
func (j *Journal) Hold(id Key, round uint64) {
	j.mu.Lock()
	j.held[id] = round
	j.mu.Unlock()
}

// Release ends a log's Hold, if it has one.
func (j *Journal) Release(id Key) {
	j.mu.Lock()
	_, held := j.held[id]
	delete(j.held, id)
	j.mu.Unlock()
	if held {
		j.o.Wake()
	}
}

// Advance declares that only held logs need rounds below round, and reports whether
// Needed rose. Needed never decreases: earlier rounds may already be overwritten, and a
// log held since then had nothing in them. Calls must not overlap.
func (j *Journal) Advance(round uint64) bool {
	j.mu.Lock()
	for held := range maps.Values(j.held) {
		round = min(round, held)
	}
	j.mu.Unlock()
	return j.needed.Swap(max(round, j.Needed())) < round
}
