package layout

import (
	"cmp"
	"slices"
)

// Terms are what the workers and a layout decide together, before any seat is assigned.
type Terms struct {
	// Version is the version that should run: that of most workers.
	Version string `json:"version"`
	// Runner is the version whose workers hold the layout's seats. It differs from Version until the cut.
	Runner string `json:"runner"`
	// AnyVersion is set if one worker runs the whole pipeline and keeps it whatever the others' versions.
	AnyVersion bool `json:"any_version,omitempty"`

	Partitions int `json:"partitions"` // of the state
	Running    int `json:"running"`    // the layout's shards
	Limit      int `json:"limit"`      // the shards that the pipeline file allows
	Target     int `json:"target"`     // the shards that these workers can run, one each
}

// decide returns the terms for workers that are sorted by name and hold no seat twice.
func decide(workers []Worker, l *Layout) Terms {
	current := slices.DeleteFunc(slices.Clone(workers), Worker.Released)
	t := Terms{Running: l.Count(), Partitions: current[0].Partitions, Limit: 1, Target: 1}
	if i := holderOf(workers, 0); i >= 0 {
		t.Version = workers[i].Version
	}
	// A released worker cannot open a pipeline that has been spread, so it must be replaced first.
	alone := len(current) < len(workers) || !slices.ContainsFunc(workers, func(w Worker) bool { return w.Workers > 1 })
	if alone && !l.Spread() {
		t.AnyVersion, t.Runner = true, t.Version
		return t
	}
	votes, laidOut := map[string]int{}, ""
	for _, w := range current {
		votes[w.Version]++
	}
	if l != nil {
		laidOut = l.Version
	}
	stays := l.Spread() && votes[laidOut] > 0
	if stays {
		t.Version = laidOut
	}
	preferred := []string{t.Version, laidOut}
	for _, w := range current {
		preferred = append(preferred, w.Version)
	}
	t.Version = slices.MaxFunc(preferred, func(a, b string) int { return votes[a] - votes[b] }) // the first in a tie
	if t.Runner = t.Version; stays {
		t.Runner = laidOut
	}
	voters := slices.DeleteFunc(current, func(w Worker) bool { return w.Version != t.Version })
	t.Partitions = voters[0].Partitions
	t.Limit = min(workersValue(voters), t.Partitions)
	t.Target = min(t.Limit, len(voters))
	return t
}

// workersValue returns the options.workers of most voters, in a tie the larger.
func workersValue(voters []Worker) int {
	votes := map[int]int{}
	for _, w := range voters {
		votes[w.Workers]++
	}
	return slices.MaxFunc(voters, func(a, b Worker) int {
		return cmp.Or(votes[a.Workers]-votes[b.Workers], cmp.Compare(a.Workers, b.Workers))
	}).Workers
}

// Seats returns the number of seats.
func (t Terms) Seats() int { return max(t.Running, t.Target) }

// allows reports whether a worker may hold a seat.
func (t Terms) allows(w Worker, seat int) bool {
	switch {
	case seat < 0 || seat >= t.Seats():
		return false
	case t.AnyVersion:
		return seat == 0 || !w.Released()
	case seat < t.Running:
		return w.Version == t.Runner
	}
	return w.Version == t.Version
}

// share returns the state partitions of a seat: in the layout, or else in the next.
func (t Terms) share(seat int) []int32 {
	if seat < t.Running {
		return Partitions(Place(t.Partitions, t.Running), seat)
	}
	return Partitions(Place(t.Partitions, t.Target), seat)
}

// holderOf returns the index of the worker that holds a seat, or -1.
func holderOf(workers []Worker, seat int) int {
	return slices.IndexFunc(workers, func(w Worker) bool { return slices.Contains(w.Seats, seat) })
}
