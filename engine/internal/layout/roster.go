package layout

import (
	"fmt"
	"slices"
)

// Worker is a member of a pipeline's group.
type Worker struct {
	Name string `json:"name"`
	Setup
	// Assigned lists the shards that the worker may run. A shard that the running layout lacks waits for the next layout.
	Assigned []int `json:"seats,omitempty"`
	// Cold is set if the worker holds a shard of the next layout, and does not have that shard's state yet.
	Cold bool `json:"cold,omitempty"`
}

// Setup is what a worker's process is started with.
type Setup struct {
	Format     int    `json:"format,omitempty"` // in which it stores the pipeline
	Version    string `json:"version,omitempty"`
	Console    string `json:"console,omitempty"`
	Workers    int    `json:"workers,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
	Stateless  bool   `json:"stateless,omitempty"`
}

// Roster is the result of an assignment. Every worker gets all of it.
type Roster struct {
	Constraints
	Layout  *Layout  `json:"layout,omitempty"` // the Summary of the newest layout that any worker had seen
	Workers []Worker `json:"workers"`          // sorted by name
}

// Find returns the worker of a name, or the zero Worker.
func (r *Roster) Find(name string) Worker {
	if i := slices.IndexFunc(r.Workers, func(w Worker) bool { return w.Name == name }); i >= 0 {
		return r.Workers[i]
	}
	return Worker{}
}

// OutdatedBy reports whether a layout could change the assignment.
func (r *Roster) OutdatedBy(l *Layout) bool {
	return Newer(r.Layout, l) != r.Layout && decideConstraints(r.Workers, l) != r.Constraints
}

// IsCold reports whether a worker holds a shard of the next layout, and warm lacks some of that shard's state partitions.
func (r *Roster) IsCold(w Worker, warm Set) bool {
	if w.Stateless || len(w.Assigned) == 0 || w.Assigned[0] < r.Running {
		return false
	}
	share := r.share(w.Assigned[0])
	return warm.count(share) < len(share)
}

// Follow returns the state partitions whose changelog a worker should follow while the given number of shards run. These
// are the partitions that its shards gain in the next layout. A standby follows the partitions of its share of the
// running shards.
func (r *Roster) Follow(w Worker, running int) (partitions []int32) {
	if w.Stateless {
		return nil
	}
	rank, standbys := r.standbyRank(w)
	now, next := Place(w.Partitions, running), Place(w.Partitions, r.Target)
	for p := range now {
		shard, wanted := int(now[p]), slices.Contains(w.Assigned, int(next[p]))
		if len(w.Assigned) == 0 {
			wanted = shard%standbys == rank%running
		}
		if wanted && !slices.Contains(w.Assigned, shard) {
			partitions = append(partitions, int32(p))
		}
	}
	return partitions
}

// standbyRank returns a standby's index among the standbys of its version, and the number of these standbys. Each
// version's standbys cover all shards, because only one version can take over.
func (r *Roster) standbyRank(w Worker) (rank, standbys int) {
	standbys = 1
	for _, other := range r.Workers {
		if other.Name != w.Name && other.Version == w.Version && len(other.Assigned) == 0 {
			standbys++
			if other.Name < w.Name {
				rank++
			}
		}
	}
	return rank, standbys
}

// Why returns why a worker runs no shard, or "" if it runs one.
func (r *Roster) Why(w Worker) string {
	switch {
	case w.Cold:
		return fmt.Sprintf("it is loading the state of shard %d", w.Assigned[0])
	case len(w.Assigned) > 0 && w.Assigned[0] >= r.Running:
		return fmt.Sprintf("it runs shard %d after the next rebalance", w.Assigned[0])
	case len(w.Assigned) > 0:
		return ""
	case r.AnyVersion:
		return "another worker runs the pipeline"
	case w.Version != r.Version:
		return fmt.Sprintf("it has version %s of the pipeline, but version %s runs until more workers have another; "+
			"if all have the same file, their Go types or their releases of Millrace differ, so upgrade the rest; otherwise start it with the others' file, or them with its file", w.Version, r.Version)
	case r.Runner != r.Version:
		return fmt.Sprintf("version %s takes over once version %s has drained", r.Version, r.Runner)
	case r.Limit == r.Partitions && w.Workers > r.Limit:
		return fmt.Sprintf("state_partitions is %d, and each worker needs one; to use more workers, run the pipeline under a new name with more", r.Partitions)
	}
	return fmt.Sprintf("options.workers is %d for most workers, so this one is a spare", r.Limit)
}
