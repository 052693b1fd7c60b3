package layout

import (
	"cmp"
	"slices"
)

// Claim is what a worker tells the group when it joins. Assigned holds the shards of its last assignment.
type Claim struct {
	Worker
	// Generation is the group generation of that assignment. If two workers claim a shard, the later generation wins.
	Generation int32   `json:"generation,omitempty"`
	Warm       Set     `json:"warm,omitempty"`   // the state partitions whose checkpoints are caught up
	Layout     *Layout `json:"layout,omitempty"` // the Summary of the newest layout that the worker has seen
}

// Assign gives every shard to a worker. There must be a claim, and names must differ.
//
//  1. A shard stays where it is, if the constraints allow that.
//  2. A free shard goes to the worker with the fewest shards, then to the worker with the most of its state warm.
//  3. A shard moves to a worker that has at least two shards fewer than its holder. Shard 0 never moves for balance.
//  4. A worker that holds a shard of the next layout, which does not run yet, holds no other shard.
func Assign(claims []Claim) *Roster {
	d := draft{claims: slices.Clone(claims)}
	slices.SortFunc(d.claims, func(d, b Claim) int { return cmp.Compare(d.Name, b.Name) })
	for _, c := range d.claims {
		d.Layout, d.Workers = Newer(d.Layout, c.Layout), append(d.Workers, c.Worker)
	}
	d.dropStaleClaims()
	d.Constraints = decideConstraints(d.Workers, d.Layout)
	for shard := range d.ShardCount() {
		d.shares = append(d.shares, d.share(shard))
	}
	d.freeDisallowed()
	d.assignFree(0, d.Running)
	for d.moveOneShard() {
	}
	d.assignFree(d.Running, d.ShardCount())
	for i := range d.Workers {
		w := &d.Workers[i]
		slices.Sort(w.Assigned)
		w.Cold = d.IsCold(*w, d.claims[i].Warm)
	}
	if d.AnyVersion {
		d.Constraints = decideConstraints(d.Workers, d.Layout) // the holder of shard 0 decides the version
	}
	return &d.Roster
}

// draft is the roster that Assign is building.
type draft struct {
	Roster
	claims []Claim   // in the order of Workers
	shares [][]int32 // the state partitions of each shard
}

// dropStaleClaims gives each claimed shard to the worker that was assigned it last.
func (d *draft) dropStaleClaims() {
	holders := map[int]int{}
	for i, c := range d.claims {
		d.Workers[i].Assigned = nil
		for _, shard := range c.Assigned {
			if rival, claimed := holders[shard]; !claimed || c.Generation > d.claims[rival].Generation {
				holders[shard] = i
			}
		}
	}
	for shard, i := range holders {
		d.give(shard, i)
	}
}

// freeDisallowed frees the shards that the constraints do not allow their workers to keep.
func (d *draft) freeDisallowed() {
	for i := range d.Workers {
		w := &d.Workers[i]
		slices.Sort(w.Assigned)
		held := w.Assigned
		w.Assigned = nil
		for _, shard := range held {
			if d.allows(*w, shard) && (shard < d.Running || len(w.Assigned) == 0) {
				d.give(shard, i)
			}
		}
	}
}

// assignFree gives each free shard in [from, to) to the best worker.
func (d *draft) assignFree(from, to int) {
	for shard := from; shard < to; shard++ {
		if holderOf(d.Workers, shard) < 0 {
			d.give(shard, d.best(shard))
		}
	}
}

// moveOneShard moves one shard from a worker to another worker that has at least two shards fewer, and reports whether it
// could.
func (d *draft) moveOneShard() bool {
	var shard, from, to, gap, warmth int
	for i, w := range d.Workers {
		for _, s := range w.Assigned {
			if s == 0 || len(w.Assigned) < 2 {
				continue
			}
			j := d.best(s)
			if g, warm := len(w.Assigned)-len(d.Workers[j].Assigned), d.warmth(j, s); cmp.Or(g-gap, warm-warmth) >= 0 {
				shard = s
				from = i
				to = j
				gap = g
				warmth = warm
			}
		}
	}
	if gap < 2 {
		return false
	}
	d.Workers[from].Assigned = slices.DeleteFunc(d.Workers[from].Assigned, func(s int) bool { return s == shard })
	d.give(shard, to)
	return true
}

// best returns the index of the worker that should get a shard. It prefers the fewest shards, then the most warm state
// partitions of this shard, then the first name.
func (d *draft) best(shard int) int {
	best := -1
	for i, w := range d.Workers {
		if d.allows(w, shard) && (best < 0 || cmp.Or(len(d.Workers[best].Assigned)-len(w.Assigned), d.warmth(i, shard)-d.warmth(best, shard)) > 0) {
			best = i
		}
	}
	return best
}

func (d *draft) warmth(worker, shard int) int { return d.claims[worker].Warm.count(d.shares[shard]) }

func (d *draft) give(shard, worker int) {
	d.Workers[worker].Assigned = append(d.Workers[worker].Assigned, shard)
}

// Set is a set of state partitions, one bit each.
type Set []byte

// SetOf returns the set of these partitions.
func SetOf(partitions []int32) (s Set) {
	for _, p := range partitions {
		for len(s) <= int(p/8) {
			s = append(s, 0)
		}
		s[p/8] |= 1 << (p % 8)
	}
	return s
}

// count returns how many of the partitions are in the set.
func (s Set) count(partitions []int32) (n int) {
	for _, p := range partitions {
		if int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0 {
			n++
		}
	}
	return n
}
