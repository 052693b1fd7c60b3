package layout

import (
	"cmp"
	"slices"
)

// Constraints is what follows from the group's workers and the last layout, before any shard is assigned.
type Constraints struct {
	// Version is the pipeline version that should run, which is the version of most workers.
	Version string `json:"version"`
	// Runner is the version whose workers hold the layout's shards. It differs from Version until the cut.
	Runner string `json:"runner"`
	// AnyVersion is set if one worker runs the whole pipeline, and keeps it whatever versions the other workers have.
	AnyVersion bool `json:"any_version,omitempty"`

	Partitions int `json:"partitions"` // the number of state partitions
	Running    int `json:"running"`    // the number of shards in the layout
	Limit      int `json:"limit"`      // the number of shards that the pipeline file allows
	Target     int `json:"target"`     // the number of shards that these workers can run, one each
}

// decideConstraints returns the constraints for workers that are sorted by name and hold no shard twice.
func decideConstraints(workers []Worker, l *Layout) Constraints {
	c := Constraints{Running: l.Count(), Partitions: workers[0].Partitions, Limit: 1, Target: 1}
	if i := holderOf(workers, 0); i >= 0 {
		c.Version = workers[i].Version
	}
	alone := !slices.ContainsFunc(workers, func(w Worker) bool { return w.Workers > 1 })
	if alone && !l.Distributed() {
		c.AnyVersion, c.Runner = true, c.Version
		return c
	}
	votes, laidOut := map[string]int{}, ""
	for _, w := range workers {
		votes[w.Version]++
	}
	if l != nil {
		laidOut = l.Version
	}
	stays := l.Distributed() && votes[laidOut] > 0
	if stays {
		c.Version = laidOut
	}
	preferred := []string{c.Version, laidOut}
	for _, w := range workers {
		preferred = append(preferred, w.Version)
	}
	c.Version = slices.MaxFunc(preferred, func(a, b string) int { return votes[a] - votes[b] }) // the first in a tie
	c.Runner = c.Version
	if stays {
		c.Runner = laidOut
	}
	voters := slices.DeleteFunc(slices.Clone(workers), func(w Worker) bool { return w.Version != c.Version })
	c.Partitions = voters[0].Partitions
	c.Limit = min(workersValue(voters), c.Partitions)
	c.Target = min(c.Limit, len(voters))
	return c
}

// workersValue returns the value of options.workers that most voters have. In a tie, the larger value wins.
func workersValue(voters []Worker) int {
	votes := map[int]int{}
	for _, w := range voters {
		votes[w.Workers]++
	}
	return slices.MaxFunc(voters, func(a, b Worker) int {
		return cmp.Or(votes[a.Workers]-votes[b.Workers], cmp.Compare(a.Workers, b.Workers))
	}).Workers
}

// ShardCount returns the number of shards to assign.
func (c Constraints) ShardCount() int { return max(c.Running, c.Target) }

// allows reports whether a worker may hold a shard.
func (c Constraints) allows(w Worker, shard int) bool {
	switch {
	case shard < 0 || shard >= c.ShardCount():
		return false
	case c.AnyVersion:
		return true
	case shard < c.Running:
		return w.Version == c.Runner
	}
	return w.Version == c.Version
}

// share returns the state partitions of a shard. For a shard that the running layout lacks, it returns the shard's
// partitions in the next layout.
func (c Constraints) share(shard int) []int32 {
	if shard < c.Running {
		return Partitions(Place(c.Partitions, c.Running), shard)
	}
	return Partitions(Place(c.Partitions, c.Target), shard)
}

// holderOf returns the index of the worker that holds a shard, or -1.
func holderOf(workers []Worker, shard int) int {
	return slices.IndexFunc(workers, func(w Worker) bool { return slices.Contains(w.Assigned, shard) })
}
