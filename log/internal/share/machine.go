package share

import (
	"errors"
	"slices"
	"sort"
	"time"
)

// owner identifies a session. The zero value is nobody.
type owner uint64

// run is a Run with its lock. Deliveries includes the attempt of its owner.
type run struct {
	Run
	owner    owner
	deadline time.Duration
	finished bool // only until the next tidy
}

func (r Run) count() int64 { return r.Last - r.First + 1 }

// A ticket numbers a machine's saves, from 1.
type ticket uint64

// Counts are numbers of offsets, by what happened to them.
type Counts struct {
	Delivered, Accepted, Released, Rejected, Expired int64
	// Discarded records have reached the delivery limit. Lost ones left the log unfinished.
	Discarded, Lost int64
}

// machine is the state of one group in one partition, under one leader. Times are durations since
// any fixed moment.
//
// An entry per record would make every request cost as much as it has records, and an entry per
// batch breaks when part of a batch is acknowledged or compacted. So the machine keeps runs of
// unfinished offsets, which it splits and merges as needed.
//
//  1. An offset has at most one owner.
//  2. An acknowledgement succeeds only once a state that includes it is committed.
//  3. A record is finished only by accept, reject, the delivery limit, or not being in the log
//     for this group.
//  4. The state comes from a Load, which fences earlier leaders. A refused save ends the machine.
//  5. One save is in flight, and later changes share the next. After an unknown outcome the newest
//     state is sent again.
//  6. Acquiring writes nothing, and a save counts only attempts that have ended. A crash can
//     therefore lower a delivery count, but never raise it.
type machine struct {
	settings Settings
	loaded   State // without Runs
	next     int64
	runs     []run

	sent, committed ticket
	dirty, saving   bool

	// What has happened since the caller last cleared these.
	counts          Counts
	discarded, lost casualties
}

// casualties sums up offsets that were finished without an acknowledgement.
type casualties struct{ count, first, last int64 }

func (c *casualties) add(r Run) {
	if c.count == 0 {
		c.first = r.First
	}
	c.count += r.count()
	c.first = min(c.first, r.First)
	c.last = max(c.last, r.Last)
}

// load starts from s, which has a position. From end on, the log no longer has the records that s refers to.
func (m *machine) load(s State, end int64) {
	for _, r := range s.Runs {
		m.runs = append(m.runs, run{Run: r})
	}
	s.Runs = nil
	m.loaded, m.next = s, s.Next
	m.remove(end, m.next)
	m.next = min(m.next, end)
	m.tidy()
}

// sync asks for a save of the present state, and returns its ticket.
func (m *machine) sync() ticket {
	m.dirty = true
	return m.sent + 1
}

// durable reports whether the save of t, or a later one, is committed.
func (m *machine) durable(t ticket) bool { return t <= m.committed }

// save returns the state to send, if one is due. The caller reports the outcome to saved.
func (m *machine) save(logEpoch int32) (State, bool) {
	if !m.dirty || m.saving {
		return State{}, false
	}
	m.sent++
	m.dirty, m.saving = false, true
	s := m.loaded
	s.Sequence += uint64(m.sent)
	s.Next, s.NextEpoch = m.next, logEpoch
	for _, r := range m.runs {
		if r.owner != 0 {
			r.Deliveries--
		}
		s.Runs = appendRun(s.Runs, r.Run)
	}
	return s, true
}

// saved takes the outcome of a save. After a refusal, the caller must drop the machine.
func (m *machine) saved(err error) {
	m.saving = false
	if err == nil {
		m.committed = m.sent
	} else {
		m.sync()
	}
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrFenced) || errors.Is(err, ErrStale) || errors.Is(err, ErrNoState)
}

// expire ends the locks that are due.
func (m *machine) expire(now time.Duration) {
	m.counts.Expired += m.unlockIf(func(r *run) bool { return r.deadline <= now })
}

// release ends the locks of o.
func (m *machine) release(o owner) {
	m.counts.Released += m.unlockIf(func(r *run) bool { return r.owner == o })
}

func (m *machine) unlockIf(due func(*run) bool) (count int64) {
	for i := range m.runs {
		if r := &m.runs[i]; r.owner != 0 && due(r) {
			count += r.count()
			m.unlock(r)
		}
	}
	if count > 0 {
		m.tidy()
	}
	return count
}

// unlock ends a failed attempt.
func (m *machine) unlock(r *run) {
	r.owner = 0
	r.deadline = 0
	m.dirty = true
	if r.Deliveries >= m.settings.DeliveryLimit {
		r.finished = true
		m.counts.Discarded += r.count()
		m.discarded.add(r.Run)
	}
}

// nextDeadline returns when the first lock expires, or 0 if there is none.
func (m *machine) nextDeadline() (first time.Duration) {
	for _, r := range m.runs {
		if r.owner != 0 && (first == 0 || r.deadline < first) {
			first = r.deadline
		}
	}
	return first
}

func (m *machine) owns(o owner) bool {
	return slices.ContainsFunc(m.runs, func(r run) bool { return r.owner == o })
}

// trim finishes the offsets below the log's start.
func (m *machine) trim(start int64) {
	if m.next < start {
		m.lose(Run{First: m.next, Last: start - 1})
		m.next = start
	}
	if len(m.runs) > 0 && m.runs[0].First < start {
		m.remove(0, start)
		m.tidy()
	}
}

// remove finishes [from, to), where the log has nothing for the group; from is not above next.
// Locked records stay, since their owner has them and can still acknowledge them.
func (m *machine) remove(from, to int64) {
	gone := m.within(from, to-1)
	for i := range gone {
		if r := &gone[i]; r.owner == 0 {
			r.finished = true
			m.lose(r.Run)
		}
	}
	m.next = max(m.next, to)
}

func (m *machine) lose(r Run) {
	m.counts.Lost += r.count()
	m.lost.add(r)
	m.sync()
}

// within returns the runs from first to last, after splitting those that reach beyond. They are
// valid until the next split.
func (m *machine) within(first, last int64) []run {
	if first > last {
		return nil
	}
	i, j := m.split(first), m.split(last+1)
	return m.runs[i:j]
}

// split makes offset a border between runs, and returns the index of the first run from there on.
func (m *machine) split(offset int64) int {
	i := sort.Search(len(m.runs), func(i int) bool { return m.runs[i].Last >= offset })
	if i == len(m.runs) || m.runs[i].First >= offset {
		return i
	}
	m.runs = slices.Insert(m.runs, i, m.runs[i])
	m.runs[i].Last, m.runs[i+1].First = offset-1, offset
	return i + 1
}

// tidy drops finished runs, and merges neighbours that are alike.
func (m *machine) tidy() {
	kept := m.runs[:0]
	for _, r := range m.runs {
		switch i := len(kept) - 1; {
		case r.finished:
		case i >= 0 && r.continues(kept[i].Run) && r.owner == kept[i].owner && r.deadline == kept[i].deadline:
			kept[i].Last = r.Last
		default:
			kept = append(kept, r)
		}
	}
	m.runs = kept
}

func (r Run) continues(before Run) bool {
	return r.First == before.Last+1 && r.Deliveries == before.Deliveries
}

func appendRun(runs []Run, r Run) []Run {
	if i := len(runs) - 1; i >= 0 && r.continues(runs[i]) {
		runs[i].Last = r.Last
		return runs
	}
	return append(runs, r)
}
