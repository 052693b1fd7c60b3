package monitor

import (
	"encoding/json"
	"slices"
)

// maxFormer bounds the reports that are kept from shards that have since moved or ended.
const maxFormer = 256

// Reports adds up what the shards of a pipeline report. The zero value is empty. One goroutine at a
// time uses it.
//
// A shard counts from zero in each process, so a sum of the current reports would fall whenever a shard
// moves. Reports keeps the last report from each process that it has seen run a shard.
type Reports struct {
	current []*report // by shard; nil for a shard that has not reported
	former  []*report // the last reports of earlier processes, oldest first
}

// Update stores the latest report of each shard of the layout, and returns the contents of these reports. A report that
// is missing or invalid yields the zero Stats.
func (r *Reports) Update(encoded [][]byte) []Stats {
	for _, was := range r.current {
		if was != nil {
			r.former = append(r.former, was)
		}
	}
	r.current = make([]*report, len(encoded))
	parts := make([]Stats, len(encoded))
	for k, text := range encoded {
		var now report
		if json.Unmarshal(text, &now) == nil {
			r.current[k], parts[k] = &now, now.toStats().Stats
			r.former = slices.DeleteFunc(r.former, func(was *report) bool { return was.Run == now.Run })
		}
	}
	r.former = r.former[max(0, len(r.former)-maxFormer):]
	return parts
}

// Sum returns the counters of all shards, or false if no shard is known. If own is not nil, the live counters of that
// worker replace its reports. Reports from a graph with other nodes are left out.
func (r *Reports) Sum(own *Progress) (Stats, bool) {
	var sum *shardStats
	ownRuns, ownShards := map[uint64]bool{}, map[int]bool{}
	if own != nil {
		sum = new(own.sum())
		for k, p := range own.all() {
			var s Stats
			p.Life.report(&s)
			ownRuns[p.run], ownShards[k] = true, s.Status != StatusStandby
		}
	}
	for k, one := range slices.Concat(r.current, r.former) {
		if one == nil || ownRuns[one.Run] {
			continue
		}
		part := one.toStats()
		if k >= len(r.current) || ownShards[k] {
			part.Status = StatusStandby
			part.clearCurrentValues()
			for i := range part.Nodes {
				part.Nodes[i].Remote = Remote{}
			}
		}
		if sum == nil {
			sum = &part
		} else if sum.sameGraph(part) {
			sum.add(part)
		}
	}
	if sum == nil {
		return Stats{}, false
	}
	return sum.Stats, true
}

// sameGraph reports whether o has the same nodes and edges.
func (t *shardStats) sameGraph(o shardStats) bool {
	return len(t.Edges) == len(o.Edges) && slices.EqualFunc(t.Nodes, o.Nodes, func(a, b NodeStats) bool { return a.Name == b.Name && a.Kind == b.Kind })
}
