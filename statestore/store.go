// Package statestore holds the keyed state of one pipeline on one worker. State lives
// in open-addressing hash tables; its changes are captured per epoch, checkpointed to
// Pebble and restored from the changelog.
//
// A Pebble access costs a microsecond or more, a table lookup ten nanoseconds. So the
// tables hold the state, the changelog (one record per changed key and epoch) makes it
// durable, and Pebble is a checkpoint that shortens replay after a restart. Pebble runs
// without a write-ahead log and may lose recent writes in a crash; replay starts at the
// position it holds.
//
//	store, err := statestore.Open(statestore.Options{Dir: dir, Identity: id})
//	task, err := store.Task([]int32{0, 1, 2, 3})
//	err = task.Load()
//	// task.Restore(...) for each changelog record from task.Position(p) on
//	view := task.View("per_ad_minute") // what an operator gets as Context.State
//
// The package is independent of the log, transactions and operators: the engine writes
// Changes to the changelog and calls Commit once the transaction has committed.
package statestore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
)

const (
	lockFile     = "LOCK"
	databaseDir  = "db"
	memTableSize = 8 << 20
	maxMemTables = 4       // beyond this, writes stall
	cacheSize    = 1 << 20 // the database is only ever scanned
	// formatVersion pins Pebble's file format, so that a library upgrade does not make a
	// directory unreadable for the previous release.
	formatVersion = pebble.FormatValueSeparation

	defaultMemory = 256 << 20
)

// Options configures a Store.
type Options struct {
	FS       vfs.FS       // default vfs.OS()
	Dir      string       // created if missing; must contain nothing else
	Identity Identity     // must match the directory's identity file
	Logger   *slog.Logger // default slog.Default()

	// MemoryBytes is the budget for live state of all tasks together; default 256 MiB.
	// State that was written within it always loads; beyond it writes fail with
	// ErrMemory.
	MemoryBytes int64
	// Budget, if not nil, replaces MemoryBytes with a budget that other stores share.
	Budget *Budget
	// Overdraw exempts the store from any budget: its writes never fail with ErrMemory, and
	// never make those of another store fail.
	Overdraw bool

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
	db     *pebble.DB
	lock   io.Closer
	budget *Budget
	health *health
	fs     vfs.FS
	dir    string
	total  int32 // state partitions of the pipeline
	// memTable is the size of one Pebble memtable.
	memTable uint64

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
	if o.Overdraw {
		o.Budget = NewBudget(math.MaxInt64)
	} else if o.Budget == nil {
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
	s := &Store{lock: lock, fs: o.FS, dir: o.Dir, total: o.Identity.Partitions, memTable: o.MemTableBytes, owned: map[int32]*Task{},
		health: newHealth(o.Logger, o.Fatal), budget: o.Budget}
	if err := s.open(o); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

func (s *Store) open(o Options) error {
	if err := checkIdentity(o.FS, o.Dir, o.Identity); err != nil {
		return err
	}
	return s.openIntact(o)
}

func (s *Store) openDatabase(o Options) (err error) {
	cache := pebble.NewCache(cacheSize)
	defer cache.Unref() // the database keeps its own reference
	events := pebble.EventListener{BackgroundError: s.health.background, DataCorruption: s.health.corrupted}
	s.db, err = pebble.Open(path.Join(o.Dir, databaseDir), &pebble.Options{
		FS:                          backoffFS{pebblefs.New(o.FS), s.health},
		Cache:                       cache,
		DisableWAL:                  true,
		MemTableSize:                o.MemTableBytes,
		MemTableStopWritesThreshold: maxMemTables,
		FormatMajorVersion:          formatVersion,
		Logger:                      s.health,
		EventListener:               &events,
	})
	return err
}

// Task returns a new task that owns the given state partitions. It fails if one is out
// of range or already owned.
func (s *Store) Task(partitions []int32) (*Task, error) {
	own := slices.Clone(partitions)
	slices.Sort(own)
	t := newTask(s, own)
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
	return t, nil
}

func (s *Store) release(t *Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range t.partitions {
		delete(s.owned, p)
	}
}

// Flush makes all earlier checkpoint writes durable. It blocks on the disk, may run
// concurrently with tasks, and is meant for one goroutine per worker. It can be retried
// after an error such as a full disk; unwritten data stays in memory.
func (s *Store) Flush() error {
	if err := s.health.failed(); err != nil {
		return err
	}
	failure := s.health.watch()
	done, err := s.db.AsyncFlush()
	if err != nil {
		return fmt.Errorf("state directory %s: flush: %w", s.dir, err)
	}
	select {
	case <-done:
		return s.health.failed()
	case err := <-failure:
		return fmt.Errorf("state directory %s: flush: %w", s.dir, err)
	}
}

// MemoryBytes returns the memory used by all tasks that share the store's budget, and the budget.
func (s *Store) MemoryBytes() (used, limit int64) { return s.budget.MemoryBytes() }

// Close releases the directory. Tasks must be idle. Unflushed checkpoints may be lost,
// as in a crash, and are recovered from the changelog. Close may be called twice.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	err := s.db.Close()
	if errors.Is(s.health.failed(), errDamaged) {
		err = errors.Join(err, s.setAside())
	}
	return errors.Join(err, s.lock.Close())
}
