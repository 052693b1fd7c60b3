package storage

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// flusher syncs the segments of what is durable in the journal alone, so that the
// journal can be overwritten and replay stays short. A log's turn comes when half of
// the journal has been written since its oldest entry, when that is older than
// Options.JournalAge, and when somebody wants the log synced (a checkpoint, a
// finished segment) while rounds go to the journal. It also makes journal files.
//
// It works beside the commit loop and a few files at a time: a round never waits
// for it, unless the round wants to sync the same segment.
type flusher struct {
	d    *Disk
	j    *journal.Journal
	wake chan struct{} // of capacity 1
	quit chan struct{}
	done chan struct{}

	starved atomic.Bool // the commit loop waits for a file to become void
	idle    atomic.Bool // it looks no more by itself: the next round with the journal pokes it
	paused  bool        // of the loop: it waited at the last turn, too, with nothing new for it

	mu   sync.Mutex
	logs []*Log // guarded by mu: those that are settling
}

// flushParallel bounds the segments that are synced at once: more of them are
// faster, but hold up the journal's own sync.
const flushParallel = 4

// starvedPause is between looks for a file that has become void.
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

// notify has it look soon. It never waits.
func (s *flusher) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// add has the settler look after a log until the journal has nothing of it alone.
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
		s.idle.Store(true) // before the turn, which can overlook a round that ends meanwhile
		if s.runOnce(time.Now()) {
			s.idle.Store(false)
			later = time.After(s.d.o.JournalAge / 4)
		}
		if s.starved.Load() { // somebody else is at a log that is needed
			later = time.After(starvedPause)
		}
	}
}

// runOnce syncs what is due and finds the oldest round that is still needed. It
// reports whether something else will be due.
func (s *flusher) runOnce(now time.Time) (lagging bool) {
	below := s.j.Due()
	if s.starved.Load() {
		below = math.MaxUint64 // not even the active file may be needed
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
	// A round that is on its way has logs that do not say so yet.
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
	s.wakeCommitter(s.j.Advance(needed)) // after the logs: one that is deleted is held before it is closed
	return lagging
}

// wakeCommitter has the commit loop look again if it waits for a file: at once if there is
// something new, else after a pause, for what is new may have come just before the
// loop said that it waits.
func (s *flusher) wakeCommitter(news bool) {
	waits := s.starved.Load()
	if waits && (news || s.paused) {
		s.starved.Store(false)
		s.d.commit.notify()
		waits = false
	}
	s.paused = waits
}
