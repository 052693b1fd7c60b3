package layout

import (
	"slices"
	"time"
)

const (
	// stableFor lets workers that are started together cause one rescale.
	stableFor = 3 * time.Second
	// missingFor lets a worker restart without a rescale. Meanwhile another worker runs its shard.
	missingFor = time.Minute
	// coldFor bounds the wait for a worker that never catches up with the changelog.
	coldFor = 10 * time.Minute
)

// Scaler delays changes of the number of shards. The zero value is ready to use.
type Scaler struct {
	last *Roster
	// stable is since when the group has had the same workers. lowered is since when options.workers has been below the
	// layout's number of shards, and missing is since when there have been too few workers. lowered and missing are zero
	// while their condition does not hold.
	stable, lowered, missing time.Time
	cold                     map[string]time.Time // since when each worker has been Cold, by name
}

// Shards returns how many shards the next layout should have. due is when the answer can change through time alone, or
// the zero time. The caller calls Shards again at that time, and whenever the roster or the number of running shards
// changes.
func (s *Scaler) Shards(r *Roster, running int, now time.Time) (shards int, due time.Time) {
	s.observe(r, running, now)
	passed := func(t time.Time) bool {
		if t.After(now) && (due.IsZero() || t.Before(due)) {
			due = t
		}
		return !t.After(now)
	}
	switch {
	case r.Target > running && passed(s.growsAt()), r.Target < running && passed(s.missing.Add(missingFor)):
		return r.Target, due
	case r.Limit < running && (r.Partitions < running || passed(s.lowered.Add(stableFor))):
		return r.Limit, due
	}
	return running, due
}

func (s *Scaler) observe(r *Roster, running int, now time.Time) {
	if s.last == nil {
		s.lowered = now.Add(-stableFor) // a worker that starts with a lower value does not wait
	}
	same := func(a, b Worker) bool { return a.Name == b.Name && a.Setup == b.Setup }
	if s.last == nil || !slices.EqualFunc(s.last.Workers, r.Workers, same) {
		s.stable = now
	}
	since := func(holds bool, began time.Time) time.Time {
		if !holds {
			return time.Time{}
		} else if began.IsZero() {
			return now
		}
		return began
	}
	cold := map[string]time.Time{}
	for _, w := range r.Workers {
		if w.Cold {
			cold[w.Name] = since(true, s.cold[w.Name])
		}
	}
	s.last, s.cold = r, cold
	s.lowered, s.missing = since(r.Limit < running, s.lowered), since(r.Target < running, s.missing)
}

// growsAt returns when the layout may gain shards: once the group is stable, and the wait for every cold worker has timed
// out.
func (s *Scaler) growsAt() time.Time {
	at := s.stable.Add(stableFor)
	for _, since := range s.cold {
		if t := since.Add(coldFor); t.After(at) {
			at = t
		}
	}
	return at
}
