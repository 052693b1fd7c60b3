package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// Identity is the content of the node file.
type Identity struct {
	ClusterID   [16]byte
	DirectoryID [16]byte
	NodeID      int32
	// New is set if this Open initialized the directory.
	New bool
}

// TopicPartition names a log.
type TopicPartition struct {
	TopicID   [16]byte
	Partition int32
}

// String returns the log's directory below topics/.
func (tp TopicPartition) String() string { return journal.Key(tp).String() }

// Disk is one data directory, held by one process. It is safe for concurrent use.
//
// A Disk runs four goroutines. The committer makes appends durable. The flusher syncs
// segments whose data is durable only in the journal. The housekeeper writes checkpoints
// and indexes and tracks free space. The cleaner compacts.
type Disk struct {
	o                 Options // o.FS is files
	files             *reclaimingFS
	watched           *vfs.Watched // below files
	identity          Identity
	clean             bool // the previous shutdown was clean
	volumeSynced      bool // Open synced the whole volume
	partitionsAtStart int  // partitions that Open found
	epoch             int64
	lock              io.Closer

	handles     *handleCache
	writers     *writers
	commit      *committer
	journal     *journal.Journal // nil unless the policy is Always and the journal is enabled
	flusher     *flusher         // nil without a journal
	housekeeper *housekeeper
	cleaner     *cleaner
	counters    counters
	hadHoles    atomic.Bool
	holeFound   wait.Signal

	space    spaceMonitor
	replicas Replicas

	fatal  sync.Once
	failed atomic.Pointer[error]

	closing  ioLock // held by Close
	closeErr error  // guarded by closing

	mu     sync.Mutex
	logs   map[TopicPartition]*Log // guarded by mu; nil while one is being opened
	closed bool                    // guarded by mu
	// replayed holds the logs recovered by journal replay until they are opened. Guarded by mu.
	replayed map[TopicPartition]*Log
}

// Open locks and opens a data directory, creating it if necessary. It returns ErrRefused
// with the reason if the directory is locked by another process, has a newer format,
// belongs to another cluster or node, or has an unknown entry.
func Open(o Options) (*Disk, error) {
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("storage options: %w", err)
	}
	o.setDefaults()
	lock, err := lockDir(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	d := &Disk{o: o, lock: lock, closing: newIOLock(), logs: map[TopicPartition]*Log{}, replayed: map[TopicPartition]*Log{}}
	d.holeFound = wait.NewSignal()
	d.watched = vfs.Watch(o.FS)
	d.files = &reclaimingFS{FS: d.watched, failed: d.Err}
	d.o.FS = d.files
	d.space.d = d
	d.replicas.d, d.replicas.writing = d, newIOLock()
	if err := d.open(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

func (d *Disk) open() (err error) {
	if d.identity, err = identify(&d.o); err != nil {
		return err
	}
	// A killed process may have left unsynced directory entries.
	if err := d.o.FS.SyncDir(d.o.Dir); err != nil {
		return err
	}
	for _, dir := range []string{topicsDir, journal.Dir, quarantineDir} {
		if err := vfs.MkdirAll(d.o.FS, d.o.Dir+"/"+dir); err != nil {
			return err
		}
	}
	if err := d.o.FS.RemoveAll(d.o.Dir + "/" + journal.ClearedDir); err != nil {
		return err
	}
	contents, err := readJournal(d.o.FS, d.o.Dir)
	if err != nil {
		return err
	}
	defer contents.Close()
	if err := d.quarantineStrays(); err != nil {
		return err
	}
	if err := d.finishDeletions(); err != nil {
		return err
	}
	if err := d.replicas.load(); err != nil {
		return err
	}
	if d.epoch, d.clean, err = takeCleanMarker(d.o.FS, d.o.Dir); err != nil {
		return err
	}
	if err := d.space.refresh(); err != nil {
		return err
	}
	d.space.checkAtStart()
	d.handles = newHandleCache(d.o.FS, d.o.MaxOpenSegments)
	d.files.handles.Store(d.handles)
	d.writers = newWriters(d)
	d.files.writers.Store(d.writers)
	if err := d.syncAfterCrash(); err != nil {
		d.replicas.forgetBoot()
		return err
	}
	if err := d.replayJournal(contents); err != nil {
		return err
	}
	d.files.keepSpare(d.o.Dir + "/" + nodeFile)
	if d.o.Policy == Always && d.o.Journal != JournalOff {
		d.journal = newJournal(d)
		d.flusher = startFlusher(d, d.journal)
	}
	d.commit = startCommitter(d, d.journal)
	d.housekeeper = startHousekeeper(d)
	d.cleaner = startCleaner(d)
	return nil
}

// syncAfterCrash syncs the whole volume after an unclean shutdown if there are many
// partitions, since each would need several syncs. A few partitions are synced
// individually, because the volume may have much unrelated dirty data.
func (d *Disk) syncAfterCrash() error {
	found, err := d.Partitions()
	if err != nil {
		return err
	}
	d.partitionsAtStart = len(found)
	if d.clean || d.partitionsAtStart < d.o.syncAllFrom {
		return nil
	}
	err = vfs.SyncAll(d.o.FS, d.o.Dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	d.volumeSynced = err == nil
	return err
}

// waitsForSync reports whether an append is durable only after a commit round.
func (d *Disk) waitsForSync() bool { return d.o.Policy == Always }

// Identity returns the directory's identity.
func (d *Disk) Identity() Identity { return d.identity }

// Dir returns the data directory.
func (d *Disk) Dir() string { return d.o.Dir }

// CleanShutdown returns the broker epoch that the previous process passed to Close. ok is
// false after an unclean shutdown, when any log may have lost its unsynced tail.
func (d *Disk) CleanShutdown() (brokerEpoch int64, ok bool) { return d.epoch, d.clean }

// Err returns the cause of a disk failure, or nil.
func (d *Disk) Err() error {
	if err := d.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// fail stops all acknowledgements and calls Options.Fatal, once. The caller must not hold
// any log's mu.
func (d *Disk) fail(cause error) error {
	err := fmt.Errorf("%w: %s: %w: restart the node after checking the disk", ErrFailed, d.o.Dir, cause)
	d.failed.CompareAndSwap(nil, &err)
	d.fatal.Do(func() {
		d.o.Logger.Error("the disk has failed; no further writes are acknowledged", "dir", d.o.Dir, "error", cause)
		for _, l := range d.openLogs() {
			l.commit.failWaiters(err)
		}
		d.replicas.forgetBoot()
		if d.o.Fatal != nil {
			d.o.Fatal(err)
		}
	})
	return d.Err()
}

// openLogs returns all open logs, unordered. Frequent tasks keep shorter lists of their
// own (see housekeeper, writers and flusher).
func (d *Disk) openLogs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := make([]*Log, 0, len(d.logs))
	for _, l := range d.logs {
		if l != nil {
			list = append(list, l)
		}
	}
	return list
}

func compareLogs(a, b TopicPartition) int {
	return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

func (d *Disk) topicDir(id [16]byte) string {
	return d.o.Dir + "/" + topicsDir + "/" + uuid.UUID(id).String()
}

// fileName returns the name for one of the log's files in quarantine/.
func (tp TopicPartition) fileName(name string) string {
	base := uuid.UUID(tp.TopicID).String() + "-" + strconv.Itoa(int(tp.Partition))
	if name == "" {
		return base
	}
	return base + "-" + name
}

// Close closes every log and writes the clean-shutdown marker with brokerEpoch (-1 for
// none). On a failed disk it writes no marker and returns ErrFailed. Repeated calls
// return the same result.
func (d *Disk) Close(brokerEpoch int64) error {
	return d.close(func() error { return writeCleanMarker(d.o.FS, d.o.Dir, brokerEpoch) })
}

// CloseUnused is Close for a caller that never opened the logs. It restores the marker as
// Open found it, so that logs left unrecovered after a crash are not declared clean.
func (d *Disk) CloseUnused() error {
	return d.close(func() error {
		if !d.clean {
			return nil
		}
		return writeCleanMarker(d.o.FS, d.o.Dir, d.epoch)
	})
}

func (d *Disk) close(mark func() error) error {
	d.closing.lock()
	defer d.closing.unlock()
	// 1. Stop opening logs.
	d.mu.Lock()
	was := d.closed
	d.closed = true
	d.mu.Unlock()
	if was {
		return d.closeErr
	}
	// 2. Stop background work.
	d.cleaner.close()
	d.housekeeper.stop()
	// 3. Sync and checkpoint every log.
	var errs []error
	for _, l := range d.Logs() {
		if err := l.Close(); !errors.Is(err, ErrFailed) { // ErrFailed is added once, below
			errs = append(errs, err)
		}
	}
	_ = d.replicas.save()
	d.commit.stop()
	if d.journal != nil {
		d.flusher.stop()
		errs = append(errs, d.journal.Close(errors.Join(append(errs, d.Err())...) == nil))
	}
	// 4. Write the marker if everything succeeded.
	err := errors.Join(append(errs, d.Err())...)
	if err == nil {
		err = mark()
	}
	// 5. Unlock the directory.
	d.files.keepSpare("")
	d.closeErr = errors.Join(err, d.lock.Close())
	return d.closeErr
}

// counters are a disk's lock-free totals since Open.
type counters struct {
	appended                   atomic.Int64
	segmentSyncs               metrics.Histogram
	journalSyncs               metrics.Histogram
	cleanings, cleaningNanos   atomic.Int64
	cleanRead, cleanWritten    atomic.Int64
	cleanRemoved               atomic.Int64
	cleanFailing               atomic.Int64
	scrubs, scrubbed, repaired atomic.Int64
}

// synced counts a round of the commit loop.
func (c *counters) synced(journaled bool, took time.Duration) {
	if journaled {
		c.journalSyncs.Observe(took)
	} else {
		c.segmentSyncs.Observe(took)
	}
}

// cleaned counts a compaction of a log.
func (c *counters) cleaned(s *CleanStats, took time.Duration) {
	c.cleanings.Add(1)
	c.cleaningNanos.Add(int64(took))
	c.cleanRead.Add(s.ReadBytes)
	c.cleanWritten.Add(s.WrittenBytes)
	c.cleanRemoved.Add(s.Removed)
}

// Stats reports a disk's current contents and its activity since Open.
type Stats struct {
	// Logs, Segments and Bytes describe the open logs.
	Logs, Segments int
	Bytes          int64
	// AppendedBytes is the total over all logs.
	AppendedBytes int64
	// SegmentSyncs and JournalSyncs time the commit rounds by what they synced. JournalBytes
	// counts the bytes written to the journal.
	SegmentSyncs, JournalSyncs metrics.Durations
	JournalBytes               int64
	// Cleanings counts compactions; the fields after it are their totals.
	Cleanings           int64
	CleaningTime        time.Duration
	CleanReadBytes      int64
	CleanWrittenBytes   int64
	CleanRemovedRecords int64
	// CleanFailing counts the logs whose last compaction failed and will be retried.
	CleanFailing int64
	// Scrubs counts the finished passes of Scrub, and ScrubbedBytes what all have read.
	Scrubs, ScrubbedBytes int64
	// Holes is the number of known holes, and Repaired that of the filled ones.
	Holes, Repaired int64
}

// Stats returns the current statistics. It briefly takes each log's mu.
func (d *Disk) Stats() Stats {
	c := &d.counters
	s := Stats{
		AppendedBytes: c.appended.Load(), SegmentSyncs: c.segmentSyncs.Read(), JournalSyncs: c.journalSyncs.Read(),
		Cleanings: c.cleanings.Load(), CleaningTime: time.Duration(c.cleaningNanos.Load()),
		CleanReadBytes: c.cleanRead.Load(), CleanWrittenBytes: c.cleanWritten.Load(), CleanRemovedRecords: c.cleanRemoved.Load(),
		CleanFailing: c.cleanFailing.Load(), Scrubs: c.scrubs.Load(), ScrubbedBytes: c.scrubbed.Load(), Repaired: c.repaired.Load(),
	}
	if d.journal != nil {
		s.JournalBytes = d.journal.WrittenBytes()
	}
	for _, l := range d.openLogs() {
		s.Logs++
		s.Holes += int64(len(l.Holes()))
		l.mu.Lock()
		s.Segments += len(l.segments)
		for _, seg := range l.segments {
			s.Bytes += seg.Size
		}
		l.mu.Unlock()
	}
	return s
}
