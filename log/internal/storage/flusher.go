package storage

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// flusher syncs segments whose data is durable only in the journal, so that journal files
// can be reused and replay stays short. A log is due when half the journal has been
// written since its oldest entry, when that entry is older than Options.JournalAge, or
// when a checkpoint or roll requests a sync. The flusher also preallocates journal files.
//
// It runs concurrently with the commit loop, a few files at a time, and delays only
// commits that need a sync of the same segment.
type flusher struct {
	d    *Disk
	j    *journal.Journal
	wake chan struct{} // capacity 1
	quit chan struct{}
	done chan struct{}

	starved atomic.Bool // the commit loop is waiting for a reusable journal file
	idle    atomic.Bool // no timer is set: the next journaled round must call notify
	paused  bool        // loop only: the previous run left the commit loop starved

	mu   sync.Mutex
	logs []*Log // guarded by mu: logs with commitState.flushing set
}

// flushParallel limits concurrent segment syncs. More would be faster but would delay the
// journal's sync.
const flushParallel = 4

// starvedPause is the polling interval while the commit loop is starved.
const starvedPause = 5 * time.Millisecond

func startFlusher(d *Disk, j *journal.Journal) *flusher {
	s := &flusher{d: d, j: j, wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
	go s.loop()
	return s
}

func (s *flusher) stop() {
	close(s.quit)
	<-s.done
}

// notify requests a run without blocking.
func (s *flusher) notify() { mailbox.Notify(s.wake) }

// add tracks a log until its segments have caught up with the journal.
func (s *flusher) add(l *Log) {
	s.mu.Lock()
	s.logs = append(s.logs, l)
	s.mu.Unlock()
}

func (s *flusher) list() []*Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.logs)
}

func (s *flusher) loop() {
	defer close(s.done)
	var later <-chan time.Time // nil while no log lags
	for {
		select {
		case <-s.quit:
			return
		case <-s.wake:
		case <-later:
		}
		later = nil
		if s.d.Err() != nil {
			continue
		}
		s.j.Preallocate()
		s.idle.Store(true) // set first: runOnce can miss a round that ends meanwhile
		if s.runOnce(time.Now()) {
			s.idle.Store(false)
			later = time.After(s.d.o.JournalAge / 4)
		}
		if s.starved.Load() { // a log that pins the journal is locked
			later = time.After(starvedPause)
		}
	}
}

// runOnce syncs the logs that are due and advances the journal's oldest needed round. It
// reports whether any log still lags.
func (s *flusher) runOnce(now time.Time) (lagging bool) {
	below := s.j.Due()
	if s.starved.Load() {
		below = math.MaxUint64 // free every file, including the active one
	}
	var due []func() error
	for _, l := range s.list() {
		if l.commit.flushDue(below, now.Add(-s.d.o.JournalAge)) {
			due = append(due, l.commit.flushSegments)
		}
	}
	if err := runAll(due, flushParallel); err != nil {
		_ = s.d.fail(err)
		return false
	}
	// The logs of a round in progress do not show their lag yet.
	needed := s.j.Completed() + 1
	s.mu.Lock()
	s.logs = slices.DeleteFunc(s.logs, func(l *Log) bool {
		round, flushed := l.commit.lagOrFlushed()
		if round > 0 {
			lagging = true
			needed = min(needed, round)
		}
		return flushed
	})
	s.mu.Unlock()
	s.wakeCommitter(s.j.Advance(needed)) // after the scan: a deleted log is held before it is closed
	return lagging
}

// wakeCommitter wakes a starved commit loop: immediately after progress, otherwise after
// one pause, since the progress may have come just before the loop set starved.
func (s *flusher) wakeCommitter(news bool) {
	waits := s.starved.Load()
	if waits && (news || s.paused) {
		s.starved.Store(false)
		s.d.commit.notify()
		waits = false
	}
	s.paused = waits
}
