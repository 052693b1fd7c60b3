package share

import (
	"slices"
	"time"
)

// maxDetour is how many offsets one read may pass over to reach further available ones.
const maxDetour = 2000

// Budget is what one response can still take, over all its partitions.
type Budget struct {
	// Records is the number of records. Unless Exact, the last batch can exceed it.
	Records int64
	Exact   bool

	used bool
}

// Span is the range of offsets from From to just before To.
type Span struct{ From, To int64 }

// Stretch is a part of the log that was read. All its records for the group are in Batches, which are
// sorted. The first can begin before From.
type Stretch struct {
	Span
	Batches []Span
}

// wanted returns the offsets to read for up to count records. It returns false if o can
// acquire nothing, however long the log is.
func (m *machine) wanted(o owner, count int64) (s Span, ok bool) {
	detour := int64(0)
	add := func(first, n int64) {
		if !ok {
			s, ok = Span{first, first}, true
		}
		if detour += first - s.To; detour <= maxDetour && count > 0 {
			s.To, count = first+min(n, count), count-n
		}
	}
	trying := m.triesSuspect(o)
	for _, r := range m.runs {
		switch {
		case r.owner != 0:
		case !m.suspect(r.Deliveries):
			add(r.First, r.count())
		case !trying:
			add(r.First, 1)
			return s, true
		}
	}
	if room := m.room(); room > 0 {
		add(m.next, room)
	}
	return s, ok
}

// acquire locks available records of s for o, takes them from b and returns them. s begins at
// an offset that wanted has returned.
func (m *machine) acquire(o owner, s Stretch, b *Budget, now time.Duration) []Run {
	defer m.tidy()
	a := acquisition{machine: m, Budget: b, owner: o, deadline: now + m.settings.LockDuration, free: m.room(), trying: m.triesSuspect(o)}
	at, before := s.From, m.next
	for _, batch := range s.Batches {
		m.remove(at, batch.From)
		if b.Records <= 0 || !a.takeReleased(batch) || !a.takeNew(batch) {
			return a.got
		}
		at = batch.To
	}
	m.remove(at, s.To)
	if len(a.got) == 0 && m.next > before {
		m.sync() // no acknowledgement will follow, and the lag would count the markers forever
	}
	return a.got
}

// room returns how many more records may be unfinished.
func (m *machine) room() int64 {
	room := int64(m.settings.MaxLocks)
	for _, r := range m.runs {
		room -= r.count()
	}
	return max(room, 0)
}

// suspect reports whether a record has failed so often that at most two attempts remain. It then
// has a response to itself, so that a record that crashes its consumers takes no others along.
func (m *machine) suspect(failures int16) bool {
	return failures > 0 && failures >= m.settings.DeliveryLimit-2
}

// triesSuspect reports whether o owns a suspect. It gets no second one, because clients fetch ahead.
func (m *machine) triesSuspect(o owner) bool {
	return slices.ContainsFunc(m.runs, func(r run) bool { return r.owner == o && m.suspect(r.Deliveries-1) })
}

// acquisition is one call of acquire. Its take methods report whether it can continue.
type acquisition struct {
	*machine
	*Budget
	owner    owner
	deadline time.Duration
	free     int64 // what is left of room
	trying   bool  // see triesSuspect
	got      []Run
}

func (a *acquisition) takeReleased(batch Span) bool {
	for i := a.split(batch.From); i < len(a.runs) && a.runs[i].First < batch.To; i++ {
		switch r := a.runs[i]; {
		case r.owner != 0: // locked
		case !a.suspect(r.Deliveries):
			n := a.allowed(min(r.Last+1, batch.To) - r.First)
			if n == 0 {
				return false
			}
			a.lock(i, n)
		case a.trying:
		case a.used:
			return false
		default:
			a.lock(i, 1)
			a.Records = 0
			return false
		}
	}
	return true
}

func (a *acquisition) takeNew(batch Span) bool {
	if n := a.allowed(min(batch.To-a.next, a.free)); n > 0 {
		a.runs = append(a.runs, run{Run: Run{First: a.next, Last: a.next + n - 1}})
		a.next, a.free = a.next+n, a.free-n
		a.lock(len(a.runs)-1, n)
	}
	return a.next >= batch.To
}

// allowed returns how many of n records of a batch fit the budget.
func (a *acquisition) allowed(n int64) int64 {
	if a.Exact {
		return min(n, a.Records)
	}
	return n
}

// lock acquires the first n offsets of run i.
func (a *acquisition) lock(i int, n int64) {
	a.split(a.runs[i].First + n)
	r := &a.runs[i]
	r.owner, r.deadline = a.owner, a.deadline
	r.Deliveries++
	a.got = appendRun(a.got, r.Run)
	a.Records, a.used = a.Records-n, true
	a.counts.Delivered += n
}
