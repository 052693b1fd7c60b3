package statestore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
)

const (
	lockFile       = "LOCK"
	databaseDir    = "db"
	memTableSize   = 8 << 20
	maxMemTables   = 4 // beyond this, writes stall
	compactionPoll = 5 * time.Millisecond
	// manifestBytes is where Pebble begins a new list of its files. Every checkpoint adds to it, and every start reads
	// it. With the default, the smallest state would grow by 256 MiB over some months.
	manifestBytes = 1 << 20
	// formatVersion pins Pebble's file format, so that a library upgrade does not make a
	// directory unreadable for the previous release.
	formatVersion = pebble.FormatValueSeparation
	filterPolicy  = bloom.FilterPolicy(10) // bits per key

	defaultMemory = 256 << 20
)

// Options configures a Store.
type Options struct {
	FS       vfs.FS       // default vfs.OS()
	Dir      string       // created if missing; must contain nothing else
	Identity Identity     // must match the directory's identity file
	Logger   *slog.Logger // default slog.Default()

	// Supersede empties a directory that has the state of a deleted pipeline of this name, instead of
	// refusing it: one with the same cluster and another changelog.
	Supersede bool

	// Lazy creates the database only when something is written to it, such as evicted rows. That saves a short
	// run some milliseconds, but a disk that is full shows only then.
	Lazy bool

	// MemoryBytes is the budget of all tasks together; default 256 MiB. Task.Evict keeps them
	// within it. Writes fail with ErrMemory if what cannot be evicted is too large.
	MemoryBytes int64
	// Budget, if not nil, replaces MemoryBytes with a budget that other stores share.
	Budget *Budget

	// MemTableBytes is the size of Pebble's write buffers, which are not part of the budget;
	// default 8 MiB. A store holds two, and up to four while the disk is behind.
	MemTableBytes uint64

	// Fatal, if not nil, is called once with the first error that stops Pebble from writing, such
	// as a failed manifest fsync. Checkpoints and Flush then return that error.
	Fatal func(error)
}

// Store is the state of one pipeline on one worker: one Pebble database that
// tasks load from and checkpoint into. It may be used concurrently; a Task may
// not.
type Store struct {
	db        io.Closer // see database
	lazy      lazyDatabase
	lock      io.Closer
	budget    *Budget
	blocks    pebbleCache // the budget's
	health    *health
	reclaimer reclaimer
	fs        *retryFS
	dir       string
	total     int32 // state partitions of the pipeline
	forked    bool  // see Fork
	// memTable is the size of one Pebble memtable.
	memTable uint64
	minFile  int          // minFileBytes, except in tests
	maxDrop  int          // maxDropRows, except in tests
	files    atomic.Int64 // numbers the sortedFiles

	mu sync.Mutex
	// owned is guarded by mu: the task that owns each partition.
	owned map[int32]*Task
	// closed is guarded by mu.
	closed bool
}

// Open opens or creates a store. The error wraps ErrIdentity if the directory belongs
// to another pipeline or holds other files, and vfs.ErrLocked if a process is using it.
// Both name a remedy. A damaged database is set aside, so that tasks find no position.
func Open(o Options) (*Store, error) {
	o.FS = cmp.Or(o.FS, vfs.OS())
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Budget == nil {
		o.Budget = NewBudget(cmp.Or(o.MemoryBytes, defaultMemory))
	}
	o.MemTableBytes = cmp.Or(o.MemTableBytes, memTableSize)
	if n := o.Identity.Partitions; n < 1 || n > maxPartitions {
		return nil, fmt.Errorf("options.state_partitions is %d; it must be between 1 and %d", n, maxPartitions)
	}
	if err := vfs.MkdirAll(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("state directory %s: %w", o.Dir, err)
	}
	lock, err := o.FS.Lock(path.Join(o.Dir, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("state directory %s: %w; stop that process or use another directory", o.Dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("state directory %s: %w", o.Dir, err)
	}
	patient := &retryFS{FS: o.FS, logger: o.Logger}
	o.FS = patient
	s := &Store{lock: lock, fs: patient, dir: o.Dir, total: o.Identity.Partitions, memTable: o.MemTableBytes, minFile: minFileBytes, maxDrop: maxDropRows, owned: map[int32]*Task{},
		health: newHealth(o.Logger, o.Fatal), budget: o.Budget, blocks: o.Budget.blocks.open(o.Budget.size.Load(), o.MemTableBytes)}
	if err := s.open(o); err != nil {
		s.budget.blocks.close(s.memTable)
		return nil, errors.Join(err, lock.Close())
	}
	patient.waits.Store(true)
	return s, nil
}

func (s *Store) open(o Options) error {
	if err := checkIdentity(o); err != nil {
		return err
	}
	if err := s.endFork(); err != nil {
		return err
	}
	if o.Lazy && s.postpone(o) {
		return nil
	}
	return s.openIntact(o)
}

func (s *Store) openDatabase(o Options) (err error) {
	scheduler := newCompactions()
	if s.db, err = pebble.Open(path.Join(o.Dir, databaseDir), databaseOptions(s, scheduler)); err == nil {
		scheduler.allow()
	}
	return err
}

// databaseOptions are tuned for reads of single keys, most of which are absent.
func databaseOptions(s *Store, scheduler pebble.CompactionScheduler) *pebble.Options {
	const never = 1 << 20 // see stalled
	o := &pebble.Options{
		FS:                          backoffFS{bufferedFS{pebblefs.New(s.fs)}, s.health},
		Cache:                       s.blocks.(*pebble.Cache),
		DisableWAL:                  true,
		MemTableSize:                s.memTable,
		MemTableStopWritesThreshold: never,
		L0StopWritesThreshold:       never,
		MaxManifestFileSize:         manifestBytes,
		FormatMajorVersion:          formatVersion,
		Logger:                      s.health,
		EventListener:               &pebble.EventListener{BackgroundError: s.health.background, DataCorruption: s.health.corrupted},
	}
	o.Levels[0].FilterPolicy = filterPolicy          // the other levels inherit it
	o.AllocatorSizeClasses = []int{3456, 4096, 4864} // Go's: the cache counts a block's size, not what it takes of the heap
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	o.Experimental.ReadSamplingMultiplier = -1          // random reads would trigger compactions without end
	o.Experimental.EnableColumnarBlocks = inVirtualTime // otherwise blocks of rows, which are cheaper to write and to open
	o.Experimental.CompactionScheduler = scheduler
	o.CompactionConcurrencyRange = compactionsAtOnce(runtime.GOMAXPROCS(0))
	o.Local.ReadaheadConfig = objstorageprovider.NewReadaheadConfig()
	o.Local.ReadaheadConfig.Set(objstorageprovider.FadviseSequential, objstorageprovider.NoReadahead) // sorted seeks look like a scan
	o.L0CompactionThreshold, o.LBaseMaxBytes = 16, 1<<30                                              // each eviction overlaps all others, so eight are merged at once
	return o
}

// Task returns a new task that owns the given state partitions. It fails if one is out
// of range or already owned.
func (s *Store) Task(partitions []int32) (*Task, error) { return s.TaskWithin(s.budget, partitions) }

// TaskWithin is like Task for a task whose tables count against another budget than the store's.
func (s *Store) TaskWithin(budget *Budget, partitions []int32) (*Task, error) {
	own := slices.Clone(partitions)
	slices.Sort(own)
	t := newTask(s, budget, own)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range own {
		switch {
		case p < 0 || p >= s.total:
			return nil, fmt.Errorf("state partition %d: the pipeline has %d", p, s.total)
		case s.owned[p] != nil || i > 0 && own[i-1] == p:
			return nil, fmt.Errorf("state partition %d already has an owner", p)
		}
	}
	for _, p := range own {
		s.owned[p] = t
	}
	budget.enroll(t, true)
	return t, nil
}

func (s *Store) release(t *Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.disk.free(s)
	for _, p := range t.partitions {
		delete(s.owned, p)
	}
}

// Flush makes all earlier checkpoint writes durable. It blocks on the disk and may run concurrently
// with tasks. It can be retried after an error such as a full disk; unwritten data stays in memory.
func (s *Store) Flush() error {
	if s.lazy.absent.Load() {
		return nil
	}
	failure := s.health.watch()
	if err := s.health.failed(); err != nil {
		return s.errWrite(err)
	}
	done, err := database(s).AsyncFlush()
	if err != nil {
		return s.errWrite(err)
	}
	select {
	case <-done:
		return s.errWrite(s.health.failed())
	case <-failure.happened:
		return s.errWrite(failure.err)
	}
}

// stalled reports whether Pebble is too far behind for more writes. Its own write stall would block a
// task forever if the disk fails. One memtable is left for slices that other tasks are writing.
func (s *Store) stalled() bool {
	if s.lazy.absent.Load() {
		return false
	}
	m := database(s).Metrics()
	return m.MemTable.Size >= (maxMemTables-1)*s.memTable || compactionIsBehind(m)
}

// compactionIsBehind reports whether level 0 has twice what starts a compaction, on top of a running one. Its
// sublevels do not tell: files that overlap only their neighbors make many, and Pebble leaves those alone.
func compactionIsBehind(m *pebble.Metrics) bool {
	return m.Levels[0].FillFactor >= 2 && m.Compact.NumInProgress > 0
}

// awaitRoom waits until Pebble has caught up, or fails to.
func (s *Store) awaitRoom() error {
	for s.stalled() {
		failure := s.health.watch()
		if !compactionIsBehind(database(s).Metrics()) {
			if err := s.Flush(); err != nil {
				return err
			}
			continue
		}
		if err := s.health.failed(); err != nil {
			return s.errWrite(err)
		}
		select {
		case <-time.After(compactionPoll):
		case <-failure.happened:
			return s.errWrite(failure.err)
		}
	}
	return nil
}

// DiskBytes returns the size of the files that hold the store's rows.
func (s *Store) DiskBytes() (bytes int64) {
	if s.lazy.absent.Load() {
		return 0
	}
	for _, level := range database(s).Metrics().Levels {
		bytes += level.TablesSize
	}
	return bytes
}

// MemoryBytes returns the memory used by all tasks that share the store's budget, and the budget.
func (s *Store) MemoryBytes() (used, limit int64) { return s.budget.MemoryBytes() }

// Close releases the directory. Tasks must be idle. Unflushed checkpoints may be lost,
// as in a crash, and are recovered from the changelog. Close may be called twice.
func (s *Store) Close() error {
	s.fs.waits.Store(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	for _, t := range s.owned {
		t.disk.free(s)
	}
	s.reclaimer.stop()
	var err error
	if !s.lazy.absent.Load() {
		err = s.db.Close()
	}
	s.budget.blocks.close(s.memTable)
	if errors.Is(s.health.failed(), ErrDamaged) {
		err = errors.Join(err, s.setAside())
	}
	if s.forked {
		err = errors.Join(err, s.endFork())
	}
	return errors.Join(err, s.lock.Close())
}

// inVirtualTime reports whether the caller runs under testing/synctest, whose clock has no monotonic
// reading. Pebble's writer of row blocks pools channels, which must not pass from one such test to another.
func inVirtualTime() bool {
	now := time.Now()
	return now == now.Round(0)
}
