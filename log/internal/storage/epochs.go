package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// epochEntry is a leader epoch and its start offset.
type epochEntry struct {
	epoch int32
	start int64
}

// epochCache is a log's leader epoch history (KIP-101), from which a follower learns
// where it diverged from the leader. Epochs and start offsets both increase. Only the
// last entry can be an epoch without records.
//
// The slice is copy-on-write, so it can be saved while readers use it.
type epochCache []epochEntry

// at returns the epoch of the record at an offset, or -1 if that is before the first.
func (c epochCache) at(offset int64) int32 {
	i := sort.Search(len(c), func(i int) bool { return c[i].start > offset })
	if i == 0 {
		return -1
	}
	return c[i-1].epoch
}

func (c epochCache) latest() int32 {
	if len(c) == 0 {
		return -1
	}
	return c[len(c)-1].epoch
}

// begin adds an epoch at offset start. It ignores an epoch that is not above the latest.
func (c epochCache) begin(epoch int32, start int64) epochCache {
	if epoch <= c.latest() {
		return c
	}
	n := len(c)
	for n > 0 && c[n-1].start >= start { // drop epochs without records
		n--
	}
	return append(slices.Clip(c[:n]), epochEntry{epoch, start})
}

// endsBy reports whether no epoch starts above offset.
func (c epochCache) endsBy(offset int64) bool { return len(c) == 0 || c[len(c)-1].start <= offset }

// cutEnd removes the epochs that start at or above end.
func (c epochCache) cutEnd(end int64) epochCache {
	n := sort.Search(len(c), func(i int) bool { return c[i].start >= end })
	return slices.Clip(c[:n])
}

// cutStart removes the epochs that end at or below start and moves the next one to start.
func (c epochCache) cutStart(start int64) epochCache {
	i := sort.Search(len(c), func(i int) bool { return c[i].start > start }) - 1
	if i < 0 || i == 0 && c[0].start == start {
		return c
	}
	rest := slices.Clone(c[i:])
	rest[0].start = start
	return rest
}

// end is Log.EpochEnd for a log that ends at logEnd.
func (c epochCache) end(epoch int32, logEnd int64) (int32, int64) {
	if epoch < 0 || len(c) == 0 || epoch > c.latest() {
		return -1, -1
	}
	i := sort.Search(len(c), func(i int) bool { return c[i].epoch > epoch })
	switch i {
	case 0: // older than all entries: it ended where the first one starts
		return epoch, c[0].start
	case len(c):
		return c.latest(), logEnd
	}
	return c[i-1].epoch, c[i].start
}

// encode returns the payload of the file leader-epochs:
//
//	count  uint32
//	count times: epoch int32, start offset int64
func (c epochCache) encode() []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(c)))
	for _, e := range c {
		b = binary.BigEndian.AppendUint32(b, uint32(e.epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.start))
	}
	return b
}

func decodeEpochs(payload []byte) (epochCache, error) {
	d := segment.Decoder{Rest: payload}
	c := make(epochCache, d.Count(12))
	for i := range c {
		c[i] = epochEntry{d.Int32(), d.Int64()}
		if i > 0 && (c[i].epoch <= c[i-1].epoch || c[i].start <= c[i-1].start) {
			d.Err = segment.ErrDamaged
		}
	}
	return c, d.Finish()
}

// leaderEpochs keeps a log's epoch history and its file in step. Log.mu guards its fields.
//
// At feature level 1 an epoch is in the file before its first record. That costs two syncs
// per partition, too many for a fail-over. From level 2 on the file may lag, and recovery
// takes the later epochs from the batches that it scans:
//
//  1. The file has the epochs of all batches that recovery may skip. It is flushed before a
//     checkpoint, a roll (and thus before compaction) and a new log start.
//  2. An epoch that a truncation drops leaves the file before the next append.
//  3. An epoch starts where the previous batch ends. Across a gap left by compaction that
//     can be too early, which at worst makes a follower fetch again. Too late would hide a
//     divergence.
type leaderEpochs struct {
	log     *Log
	history epochCache
	inFile  int32 // the latest epoch in the file, or -1
	unsaved bool  // the file must be written before the next append
}

// SetLeaderEpoch starts a leader epoch at the log end, unless it is not above the latest.
// The epoch is durable with its first record. From feature level 2 on, this does no I/O.
func (l *Log) SetLeaderEpoch(epoch int32) error {
	l.writing.lock()
	err := l.epochs.begin(epoch)
	l.writing.unlock()
	return l.wrapError("set leader epoch of", err)
}

// begin implements SetLeaderEpoch. Requires writing.
func (le *leaderEpochs) begin(epoch int32) error {
	le.log.mu.Lock()
	err := le.log.usable()
	was, next := le.history, le.history.begin(epoch, le.log.end)
	if err == nil && le.log.disk.replicas.enabled.Load() {
		le.history = next
		le.log.mu.Unlock()
		return nil
	}
	later := len(was) > 0 && le.log.disk.partitionsAtStart >= le.log.disk.o.syncAllFrom
	if err == nil && later && epoch > was.latest() {
		le.history, le.unsaved = next, true
	}
	le.log.mu.Unlock()
	switch {
	case err != nil || epoch <= was.latest():
		return err
	case later:
		le.log.disk.housekeeper.watch(le.log)
		return nil
	}
	return le.store(next)
}

// store persists the history, then publishes it. Requires writing, or maintaining if the
// log end cannot change.
func (le *leaderEpochs) store(c epochCache) error {
	le.log.epochFile.lock()
	defer le.log.epochFile.unlock()
	if err := le.log.dir.write(epochsFile, segment.KindEpochs, c.encode()); err != nil {
		return onDisk("write leader epochs", err)
	}
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	le.history = c
	le.inFile = c.latest()
	le.unsaved = false
	return nil
}

// flush saves the epochs that have records, if the file lacks one. Requires writing or
// maintaining.
func (le *leaderEpochs) flush() error {
	le.log.epochFile.lock()
	defer le.log.epochFile.unlock()
	le.log.mu.Lock()
	c, inFile := le.history.cutEnd(le.log.end), le.inFile
	le.log.mu.Unlock()
	if c.latest() <= inFile {
		return nil
	}
	if err := le.log.dir.write(epochsFile, segment.KindEpochs, c.encode()); err != nil {
		return onDisk("write leader epochs", err)
	}
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	le.inFile = c.latest()
	return nil
}

// LeaderEpoch returns the latest epoch in the log, -1 if there is none.
func (l *Log) LeaderEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.latest()
}

// EpochEnd returns the largest epoch in the log at or below epoch and its end offset, as
// OffsetForLeaderEpoch needs them. Both are -1 if there is none.
func (l *Log) EpochEnd(epoch int32) (found int32, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.end(epoch, l.end)
}

// truncate drops an epoch that starts at the log end. It has no records, and the leader
// may now send records of an older epoch. Requires writing.
func (le *leaderEpochs) truncate() error {
	le.log.mu.Lock()
	was := le.history
	cut := was.cutEnd(le.log.end)
	inMemory := len(cut) == len(was) || le.inFile <= cut.latest() && !le.unsaved
	if inMemory {
		le.history = cut
	}
	le.log.mu.Unlock()
	if inMemory {
		return nil
	}
	return le.store(cut)
}

// A starting node begins a leader epoch in every partition. At level 1, thousands
// of partitions would delay startup, so such a node saves all epochs in the background
// with two syncs of the volume. An earlier append saves its own partition's epoch first.

// epochsTemp is the temporary suffix for saveEpochs. It differs from vfs.TempSuffix,
// which a concurrent append uses.
const epochsTemp = ".next" + vfs.TempSuffix

// unsavedEpochs is the history that saveEpochs is writing for a log.
type unsavedEpochs struct {
	log    *Log
	epochs epochCache
}

// saveEpochs persists the logs' unsaved epochs. Closing stop ends it early.
func (d *Disk) saveEpochs(logs []*Log, stop <-chan struct{}) error {
	var list []unsavedEpochs
	for _, l := range logs {
		if wait.Ready(stop) {
			return nil // the next start begins new epochs anyway
		}
		e := unsavedEpochs{log: l}
		if e.epochs = l.epochs.pending(); e.epochs == nil {
			continue
		}
		if err := e.write(d.o.FS); err != nil {
			break // out of space or descriptors: appends save the rest
		}
		list = append(list, e)
	}
	if len(list) == 0 {
		return nil
	}
	if err := d.syncVolume(); errors.Is(err, errors.ErrUnsupported) {
		for _, e := range list {
			if err := e.save(); err != nil {
				return err
			}
		}
		return nil
	} else if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e unsavedEpochs) bool { return !e.replace(d.o.FS) })
	if err := d.syncVolume(); err != nil {
		return err
	}
	for _, e := range list {
		e.saved()
	}
	return nil
}

// syncVolume syncs the whole volume, and fails the disk if the sync fails.
func (d *Disk) syncVolume() error {
	err := vfs.SyncAll(d.o.FS, d.o.Dir)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || vfs.OutOfFiles(err) {
		return err
	}
	return d.fail(fmt.Errorf("sync volume: %v", err))
}

// pending returns the history if it is unsaved, and nil otherwise.
func (le *leaderEpochs) pending() epochCache {
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	if !le.unsaved || le.log.broken != nil {
		return nil
	}
	return le.history
}

func (e *unsavedEpochs) write(fsys vfs.FS) error {
	f, err := fsys.Create(e.log.dir.file(epochsFile) + epochsTemp)
	if err != nil {
		return err
	}
	_, err = f.Write(segment.AppendFrame(nil, segment.KindEpochs, e.epochs.encode()))
	return errors.Join(err, f.Close())
}

// current reports whether e is still the log's unsaved history.
func (e *unsavedEpochs) current() bool {
	c := e.log.epochs.pending()
	return c != nil && c.latest() == e.epochs.latest()
}

// replace renames the temporary file into place and reports whether it did.
func (e *unsavedEpochs) replace(fsys vfs.FS) bool {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	name := e.log.dir.file(epochsFile)
	if e.current() && fsys.Rename(name+epochsTemp, name) == nil {
		return true
	}
	_ = fsys.Remove(name + epochsTemp) // recovery removes leftovers
	return false
}

// saved notes that the file is durable, unless the log has later epochs.
func (e *unsavedEpochs) saved() {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	if e.current() {
		e.log.mu.Lock()
		e.log.epochs.inFile, e.log.epochs.unsaved = e.epochs.latest(), false
		e.log.mu.Unlock()
	}
}

// save is the fallback for file systems that cannot sync a whole volume.
func (e *unsavedEpochs) save() error {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	_ = e.log.disk.o.FS.Remove(e.log.dir.file(epochsFile) + epochsTemp)
	if !e.current() {
		return nil
	}
	return e.log.epochs.store(e.epochs)
}
