package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// epochEntry says that the records from start on were appended in that leader
// epoch.
type epochEntry struct {
	epoch int32
	start int64
}

// epochCache is a log's history of leader epochs (KIP-101), which tells a follower
// where it parted from its leader. Epochs and starts both rise; an epoch in which
// nothing was written leaves no entry but perhaps the last.
//
// The slice is replaced and never changed, so that it can be encoded and written
// while readers go on.
type epochCache []epochEntry

func (c epochCache) latest() int32 {
	if len(c) == 0 {
		return -1
	}
	return c[len(c)-1].epoch
}

// begin adds an epoch that starts at an offset. One that is not above the latest
// changes nothing.
func (c epochCache) begin(epoch int32, start int64) epochCache {
	if epoch <= c.latest() {
		return c
	}
	n := len(c)
	for n > 0 && c[n-1].start >= start { // nothing was written in those
		n--
	}
	return append(slices.Clip(c[:n]), epochEntry{epoch, start})
}

// cutEnd removes what starts at end or above it.
func (c epochCache) cutEnd(end int64) epochCache {
	n := sort.Search(len(c), func(i int) bool { return c[i].start >= end })
	return slices.Clip(c[:n])
}

// cutStart removes what ends at start or below it; the entry that spans start
// begins there.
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
	case 0: // before all that is known: it ended where the first one starts
		return epoch, c[0].start
	case len(c):
		return c.latest(), logEnd
	}
	return c[i-1].epoch, c[i].start
}

// encode is the payload of the file leader-epochs:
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
type leaderEpochs struct {
	log     *Log
	history epochCache
	unsaved bool // the file lacks the latest epoch, which has no records yet
}

// SetLeaderEpoch begins a leader epoch at the log's end. It is durable before the first
// record of it, and where there are few partitions when it returns (see epochsave.go). An
// epoch that is not above the latest changes nothing.
func (l *Log) SetLeaderEpoch(epoch int32) error {
	l.writing.lock()
	err := l.epochs.begin(epoch)
	l.writing.unlock()
	return l.wrapError("set leader epoch of", err)
}

// begin needs writing.
func (le *leaderEpochs) begin(epoch int32) error {
	le.log.mu.Lock()
	err := le.log.usable()
	was, next := le.history, le.history.begin(epoch, le.log.end)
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

// store writes and then shows epochs. Needs writing, or keeping where the
// end cannot change.
func (le *leaderEpochs) store(c epochCache) error {
	if err := le.log.dir.write(epochsFile, segment.KindEpochs, c.encode()); err != nil {
		return onDisk("write leader epochs", err)
	}
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	le.history, le.unsaved = c, false
	return nil
}

// LeaderEpoch is the latest epoch in the log, -1 if there is none.
func (l *Log) LeaderEpoch() int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.latest()
}

// EpochEnd answers OffsetForLeaderEpoch: the largest epoch in the log that is not
// above the one asked for, and where it ends. Both are -1 if the log has no such.
func (l *Log) EpochEnd(epoch int32) (found int32, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.end(epoch, l.end)
}

// truncate forgets an epoch that begins at the end: nothing of it is left, and a
// leader may send records of an older one.
func (le *leaderEpochs) truncate() error {
	le.log.mu.Lock()
	was := le.history
	cut := was.cutEnd(le.log.end)
	le.log.mu.Unlock()
	if len(cut) == len(was) {
		return nil
	}
	return le.store(cut)
}

// A node that starts begins a leader epoch in each of its partitions. To write that down
// takes two syncs each, and with thousands of partitions a start would wait for them. So
// there the epochs are written while the node runs, all together, with two syncs of the
// volume. Who appends before that writes the epoch of its partition first.

// epochsTemp ends the name of the file that is to become leader-epochs. Appends use
// vfs.TempSuffix alone meanwhile.
const epochsTemp = ".next" + vfs.TempSuffix

// pending is what was written of a log.
type unsavedEpochs struct {
	log    *Log
	epochs epochCache
}

// saveEpochs writes the epochs that some logs have only in memory. stop ends it early.
func (d *Disk) saveEpochs(logs []*Log, stop <-chan struct{}) error {
	var list []unsavedEpochs
	for _, l := range logs {
		select {
		case <-stop:
			return nil // the next start begins other epochs
		default:
		}
		e := unsavedEpochs{log: l}
		if e.epochs = l.epochs.pending(); e.epochs == nil {
			continue
		}
		if err := e.write(d.o.FS); err != nil {
			break // no room or no files: what is left is for the appends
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

// syncVolume makes all that was written durable. If it cannot be, the disk has failed.
func (d *Disk) syncVolume() error {
	err := vfs.SyncAll(d.o.FS, d.o.Dir)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || vfs.OutOfFiles(err) {
		return err
	}
	return d.fail(fmt.Errorf("sync volume: %v", err))
}

// pending are the log's epochs, nil if the file has them.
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

// current reports whether nobody has written the epochs of the log meanwhile.
func (e *unsavedEpochs) current() bool {
	c := e.log.epochs.pending()
	return c != nil && c.latest() == e.epochs.latest()
}

// replace gives the file its name, and reports whether it did.
func (e *unsavedEpochs) replace(fsys vfs.FS) bool {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	name := e.log.dir.file(epochsFile)
	if e.current() && fsys.Rename(name+epochsTemp, name) == nil {
		return true
	}
	_ = fsys.Remove(name + epochsTemp) // if it stays there, it is garbage by its name
	return false
}

// saved notes that the file is durable, unless the log has later epochs.
func (e *unsavedEpochs) saved() {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	if e.current() {
		e.log.mu.Lock()
		e.log.epochs.unsaved = false
		e.log.mu.Unlock()
	}
}

// save is the way without a sync of the volume.
func (e *unsavedEpochs) save() error {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	_ = e.log.disk.o.FS.Remove(e.log.dir.file(epochsFile) + epochsTemp)
	if !e.current() {
		return nil
	}
	return e.log.epochs.store(e.epochs)
}
