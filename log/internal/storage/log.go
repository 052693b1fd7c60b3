package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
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
//  4. Segments never move and rolled segments never change. Readers take a view under
//     mu and read without it; see reader for segments that disappear meanwhile.
//
// Log holds the state that its parts share. lock.go explains all locking.
type Log struct {
	disk     *Disk
	id       TopicPartition
	dir      logDir
	existed  bool // the log was opened before, so its segments must exist
	recovery Recovery
	cfg      atomic.Pointer[Config]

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
	indexes      indexLoader
	checkpointer checkpointer
	compactor    compactor
}

func newLog(d *Disk, id TopicPartition, c Config) *Log {
	l := &Log{disk: d, id: id, dir: d.dirOf(id), logLocks: newLogLocks()}
	l.commit = commitState{log: l, stagedEnd: -1}
	l.checkpointer = checkpointer{log: l, lastEnd: -1}
	l.appender.log, l.epochs.log, l.reader.log, l.indexes.log, l.compactor.log = l, l, l, l, l
	l.cfg.Store(&c)
	return l
}

// ID is the partition that the log holds.
func (l *Log) ID() TopicPartition { return l.id }

// Recovery is what opening the log found.
func (l *Log) Recovery() Recovery { return l.recovery }

// LogStart is the first offset that may be read.
func (l *Log) LogStart() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start
}

// LogEnd is the offset that the next record gets.
func (l *Log) LogEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// Size is the number of bytes in all segments.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	size := int64(0)
	for _, s := range l.segments {
		size += s.Size
	}
	return size
}

// SetConfig replaces the configuration.
func (l *Log) SetConfig(c Config) {
	c = c.withDefaults()
	l.cfg.Store(&c)
}

// lastSegment returns the active segment. Requires mu.
func (l *Log) lastSegment() *logSegment { return l.segments[len(l.segments)-1] }

// checkUsable is usable for callers that do not hold mu.
func (l *Log) checkUsable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usable()
}

// usable is why the log takes no more calls. Needs mu.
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

// wrapError dresses an error for a caller of the log; no lock is held.
func (l *Log) wrapError(doing string, err error) error {
	if err == nil {
		return nil
	}
	if l.dir.lostFiles(err) {
		err = l.markDamaged(&CorruptError{File: l.dir.path, Durable: l.Durable(), Cause: errors.New(err.Error())}) // no fault of the disk
	}
	return fmt.Errorf("%s %v: %w", doing, l.id, l.disk.ioError(err))
}

// lostFiles reports whether a call failed because somebody has removed files of the log
// under the running node. That is this partition's damage, as long as the data directory
// itself is there.
func (ld *logDir) lostFiles(err error) bool {
	var failed *diskError
	if !errors.Is(err, fs.ErrNotExist) || !errors.As(err, &failed) {
		return false
	}
	_, err = ld.disk.o.FS.Stat(ld.disk.o.Dir + "/" + nodeFile)
	return err == nil
}

// LastStable is the first offset of a transaction that is open, or whose marker is
// not below the high watermark; the high watermark if there is none.
func (l *Log) LastStable(highWatermark int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compactor.highWatermark = max(l.compactor.highWatermark, highWatermark)
	return l.txns.lastStable(highWatermark)
}

// Producers is what is known of all producers, ordered by id.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]ProducerState, 0, len(l.producers.byID))
	for _, id := range l.producers.ids() {
		list = append(list, l.producers.byID[id].state(id))
	}
	return list
}
