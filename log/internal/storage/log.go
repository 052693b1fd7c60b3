package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Log is one partition on disk. It is safe for concurrent use.
//
// With one mutex over a list of files, readers would wait for writes and writers for
// syncs. A Log instead separates what the disk holds from what readers see:
//
//  1. Appends are serialized. An append writes its bytes first, then updates the end
//     offset, index and producer state under mu, without I/O. Readers see whole batches
//     or nothing, and a failed append is truncated away before it becomes visible.
//  2. start <= durable <= end. Under the policy Always, durable data is in a synced
//     segment or in the disk's journal. Under the others, durable equals end and the
//     sync follows later.
//  3. All segments but the last two are synced, so recovery knows even without a
//     checkpoint what cannot be a torn tail.
//  4. Segments never move and rolled segments change only where they are damaged (see
//     Hole). Readers take a view under mu and read without it; see reader for segments that
//     disappear meanwhile.
//
// Log holds the state that its parts share. lock.go explains all locking.
type Log struct {
	disk      *Disk
	id        TopicPartition
	dir       logDir
	existed   bool // the log was opened before, so its segments must exist
	reloading bool // the log is a truncation's scratch copy, and its files are synced
	recovery  Recovery
	cfg       atomic.Pointer[Config]

	logLocks

	// Guarded by mu.
	logState
	start    int64
	segments []*logSegment // ordered, never empty; appended to or replaced, never edited
	broken   error         // why the log rejects calls: closed or damaged

	appender     appender
	commit       commitState
	epochs       leaderEpochs
	reader       reader
	checkpointer checkpointer
	compactor    compactor
	replica      Replica
}

func newLog(d *Disk, id TopicPartition, c Config) *Log {
	l := &Log{disk: d, id: id, dir: d.dirOf(id), logLocks: newLogLocks()}
	l.commit = commitState{log: l, stagedEnd: -1}
	l.checkpointer = checkpointer{log: l, lastEnd: -1}
	l.epochs = leaderEpochs{log: l, inFile: -1}
	l.replica = Replica{log: l, hold: NoHold}
	l.appender.log = l
	l.reader.log = l
	l.compactor.log = l
	l.cfg.Store(&c)
	return l
}

// ID returns the partition that the log holds.
func (l *Log) ID() TopicPartition { return l.id }

// Recovery returns the report from opening the log.
func (l *Log) Recovery() Recovery { return l.recovery }

// LogStart returns the log start offset.
func (l *Log) LogStart() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// LogEnd returns the log end offset, which the next record gets.
func (l *Log) LogEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// Size returns the number of bytes in all segments.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := int64(0)
	for _, s := range l.segments {
		size += s.Size
	}
	return size
}

// SetConfig replaces the configuration. It stops a running compaction that could remove what c keeps.
func (l *Log) SetConfig(c Config) {
	c = c.withDefaults()
	was := l.cfg.Swap(&c)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.compactor.cancel != nil && (was.Compact && !c.Compact || c.MinCompactionLag > was.MinCompactionLag || c.DeleteRetention > was.DeleteRetention) {
		l.compactor.cancel()
	}
}

// lastSegment returns the active segment. Requires mu.
func (l *Log) lastSegment() *logSegment { return l.segments[len(l.segments)-1] }

// checkUsable is usable for callers that do not hold mu.
func (l *Log) checkUsable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usable()
}

// usable returns an error if the log is closed or damaged or the disk failed. Requires mu.
func (l *Log) usable() error {
	if l.broken != nil {
		return l.broken
	}
	return l.disk.Err()
}

// markDamaged takes the log out of service. Files stay as they are.
func (l *Log) markDamaged(cause *CorruptError) error {
	l.mu.Lock()
	first := l.broken == nil
	if first {
		l.broken = cause
	}
	l.mu.Unlock()
	if first {
		l.disk.o.Logger.Error("partition is damaged and out of service", "log", l.id.String(), "error", cause)
		l.commit.failWaiters(cause)
	}
	return cause
}

// wrapError classifies an error and adds the operation and partition. Call it without mu.
func (l *Log) wrapError(op string, err error) error {
	if err == nil {
		return nil
	}
	if l.dir.lostFiles(err) {
		err = l.markDamaged(&CorruptError{File: l.dir.path, Durable: l.Durable(), Cause: errors.New(err.Error())}) // not a disk failure
	}
	return fmt.Errorf("%s %v: %w", op, l.id, l.disk.ioError(err))
}

// LastStable returns the last stable offset: the start of the first transaction without a
// marker below the high watermark, or else the high watermark.
func (l *Log) LastStable(highWatermark int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replica.raise(highWatermark)
	return l.txns.lastStable(highWatermark)
}

// Producers returns the state of all producers, ordered by id.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]ProducerState, 0, len(l.producers.byID))
	for _, id := range l.producers.ids() {
		list = append(list, l.producers.byID[id].state(id))
	}
	return list
}

// ProducersBelow returns the producer state for a copy of the log that begins at offset; see
// Replica.RestartWith. It does no I/O.
func (l *Log) ProducersBelow(offset int64) []byte {
	l.mu.Lock()
	t := l.producers.below(offset)
	l.mu.Unlock()
	return t.encode(offset)
}

// logSegment is one file of batches. Log.mu guards the active segment's fields. After a
// roll only index, snapshot and holes change.
type logSegment struct {
	segment.Info
	path string // without suffix
	// trustedFrom is the position of the first byte that this process appended. Those bytes
	// were checked on arrival and are probably still in the page cache, so reads skip their
	// checksums while the segment is active. In a cluster each checkpoint advances it: a
	// follower rejects a damaged batch, so the leader must come to notice it too. A copied batch
	// of a compacted log advances it as well, so that each trusted offset has a record.
	trustedFrom int64
	// recent locates the last appends, newest first. Followers and most consumers read from
	// there, and need not walk the headers from the previous index entry.
	recent [4]segment.OffsetEntry

	// index is nil once a rolled segment's index files are written; its handle then loads
	// them. Guarded by Log.mu.
	index *segment.Index
	// snapshot is the payload of the .snapshot file until that is written.
	snapshot []byte
	// holes are in order. The slice is replaced, never edited. Guarded by Log.mu.
	holes []Hole
}

// Close syncs the log, writes a checkpoint and closes the files. On a failed disk it only
// closes them and returns ErrFailed. Later calls return nil.
func (l *Log) Close() error {
	l.lockAll()
	err := l.close(true)
	l.unlockAll()
	l.compactor.wait()
	if errors.Is(err, errAlreadyClosed) {
		return nil
	}
	return l.wrapError("close", err)
}

// abandon closes a log that is being deleted, without a sync. The caller must release the
// log's journal hold.
func (l *Log) abandon() {
	l.lockAll()
	if j := l.disk.journal; j != nil {
		l.commit.holdJournal(j)
	}
	_ = l.close(false)
	l.unlockAll()
	l.compactor.wait()
}

// errAlreadyClosed is what close returns the second time.
var errAlreadyClosed = errors.New("already closed")

// close closes the files, after a sync and checkpoint if save is set. Requires lockAll.
func (l *Log) close(save bool) (err error) {
	l.mu.Lock()
	was := l.broken
	l.mu.Unlock()
	if errors.Is(was, ErrClosed) {
		return errAlreadyClosed
	}
	if save && l.disk.Err() == nil { // journaled data must reach the segments, even of a damaged log
		err = l.commit.syncNow()
	}
	if save && err == nil {
		err = l.disk.Err()
	}
	if save && err == nil && was == nil && l.disk.Err() == nil {
		l.commit.announceClosing()
		if err = l.checkpointer.save(); isTransient(err) {
			l.disk.o.Logger.Warn("closed without a checkpoint, the next start reads more", "log", l.id.String(), "error", err)
			err = nil
		}
	}
	l.mu.Lock()
	l.replica.putWatermark()
	l.broken = ErrClosed
	if l.compactor.cancel != nil {
		l.compactor.cancel()
	}
	files := l.commit.takeFiles()
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	for _, f := range files {
		_ = f.Close() // synced above, or abandoned
	}
	l.disk.writers.closed(l)
	for _, s := range segments {
		l.disk.handles.drop(s)
	}
	l.commit.failWaiters(fmt.Errorf("%v: %w", l.id, ErrClosed))
	l.disk.unregister(l.id)
	return err
}
