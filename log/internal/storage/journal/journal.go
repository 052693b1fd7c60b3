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
// The simple way syncs every segment that was appended to. A sync costs a disk
// about the same whatever it covers, so a round over a thousand partitions waits
// for a thousand of them. The journal is a few files, filled once and then
// overwritten for ever: a round's appends, whatever their partitions, are one
// record in it, and one sync without any metadata makes them durable. Their
// segments are written at append time as always, only not synced; that follows (see
// settler). After a crash replay puts back what the segments have lost, before any
// partition opens.
//
//  1. What counts as durable is in a synced segment or in a record of a round that
//     replay still reads. A record is written by the commit loop alone, and the next
//     one not before it is synced.
//  2. An entry says where its log ended before. Everything below that was durable
//     when its round ended: so a log that ends before its first entry lost what was
//     durable, unless the entry is of the last round, which may never have ended.
//  3. A record names the oldest round that replay needs: no log has an entry below
//     it that is not in a synced segment. Records are numbered without a gap, so
//     that one that is missing, from there to the last, is noticed.
//  4. A file is overwritten only when all rounds in it lie below the oldest one that
//     a synced record names.
//  5. Nothing but appends changes what an entry says. Whatever else changes a log's
//     end (truncation, reset, deletion) first has its segments hold all that counts,
//     and then writes, synced, an entry that voids the earlier ones; deletion, where
//     nothing counts, after the directory has lost its name, and until then the rounds
//     that the log needs stay (see hold).
//  6. The journal never has to be there. A round that finds no room in it syncs
//     segments, as without it; so a full disk takes nothing from anybody.
//  7. Bytes of clients cannot be taken for a record: its header has a salt that
//     nobody outside of the process knows.
//  8. It is empty after a clean shutdown and once it is replayed, which happens as
//     one rename of the directory.
type Journal struct {
	o       Options
	salt    [8]byte
	written atomic.Int64 // bytes of all records

	// Of the commit loop.
	active        *file
	files         []*file
	round         uint64         // of the record written last
	writtenOldest uint64         // the oldest round, as the record put last names it
	oldest        uint64         // as a synced record names it: rounds below it are void
	marked        uint64         // the last round that mark wrote: it has no entries
	live          map[Key]uint64 // the last round that has an entry of a log
	disabled      bool           // overwriting failed for lack of space: not to be used
	firstRounds   []uint64       // the first rounds in the files used last, the active one at the end

	due    atomic.Uint64 // the segments of rounds below it are to be synced now
	done   atomic.Uint64 // the last round whose effect on its logs is complete
	needed atomic.Uint64 // no log needs a round below it; set by the settler

	creating chan struct{} // held while a file is created

	mu      sync.Mutex
	spare   *file     // guarded by mu: filled and not used yet
	created int       // guarded by mu: files there are
	wanted  bool      // guarded by mu: the loop will need another file
	failed  time.Time // guarded by mu: when there was no room for one

	held map[Key]uint64 // guarded by mu: see hold
}

// file is a file of a fixed size.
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

// Put writes a record, without syncing it. ok is false if there is no room: the
// round does without the journal.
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

// disable ends the use of a journal that cannot be overwritten: file systems that copy on
// write need space for it. What is there now is neither synced nor sure not to be; so
// nothing may follow it.
func (j *Journal) disable(err error) {
	j.disabled = true
	j.o.Logger.Warn("the journal cannot be overwritten, as on a full disk that copies on write; segments are synced instead until the next start",
		"dir", j.o.DataDir, "error", err)
}

// oldestNeeded is the oldest round that replay needs. A mark is not needed once there is a
// record after it: its file may be begun anew at once, before the settler knows of it.
func (j *Journal) oldestNeeded() uint64 {
	needed := j.needed.Load()
	if needed == j.marked {
		needed++
	}
	return needed
}

// Sync makes the record durable that was put last. It may run beside the syncs of
// segments; the loop calls synced after all of them.
func (j *Journal) Sync() error {
	if err := j.active.f.SyncData(); err != nil {
		return fmt.Errorf("sync journal: %w", err)
	}
	return nil
}

// Complete is told that the record is durable and its logs know: what it names as old
// is void for good.
func (j *Journal) Complete() {
	j.oldest = j.writtenOldest
	j.done.Store(j.round)
}

// ensureSpace makes sure that the active file has room for a record, and goes on to
// another file if need be.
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

// rotate makes another file the active one: a used one that is void, or a new one.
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
	// Half of the files may wait: the longer, the more rounds one sync of a segment
	// serves. The others are due, so that there is always one to go on with.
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

// reusableFile finds a file that replay does not need; the active one only if there is no
// other: it is full, so that it can be begun anew.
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

// writeMark has a synced record name the oldest round, in the last page of the active
// file, which it leaves full. Records of rounds do not use that page, so that a
// journal whose files are all full can still free one.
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

// Close closes the files and, if everything in them is in segments now, leaves an
// empty journal behind.
func (j *Journal) Close(flushed bool) error {
	j.mu.Lock()
	files := j.files
	if j.spare != nil {
		files = append(files, j.spare)
	}
	j.files, j.active, j.spare = nil, nil, nil
	j.mu.Unlock()
	for _, f := range files {
		_ = f.f.Close() // what counts is synced
	}
	if !flushed {
		return nil
	}
	return Clear(j.o.FS, j.o.DataDir)
}

// Clear empties the journal: it is there as a whole or not at all.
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
