package layout

import (
	"cmp"
	"slices"
)

// Claim is what a worker tells the group when it joins. Its Seats are those that it was last assigned.
type Claim struct {
	Worker
	// Generation is the generation of that assignment. Of two claims to a seat, the later counts.
	Generation int32   `json:"generation,omitempty"`
	Warm       Set     `json:"warm,omitempty"`   // the state partitions whose checkpoints are caught up
	Layout     *Layout `json:"layout,omitempty"` // the Summary of the newest that the worker has seen
}

// Assign gives every seat to a worker. Names must differ, and at least one worker must not be Released.
//
//  1. A seat stays where it is, if the terms allow that.
//  2. A free seat goes to the worker with the fewest seats, then to the warmest.
//  3. A worker relieves one that has two seats more. Seat 0 is never the one to move.
//  4. The holder of a seat beyond the layout's has no other.
func Assign(claims []Claim) *Roster {
	a := assignment{claims: slices.Clone(claims)}
	slices.SortFunc(a.claims, func(a, b Claim) int { return cmp.Compare(a.Name, b.Name) })
	for _, c := range a.claims {
		a.Layout, a.Workers = Newer(a.Layout, c.Layout), append(a.Workers, c.Worker)
	}
	a.dropStaleClaims()
	a.Terms = decide(a.Workers, a.Layout)
	for seat := range a.Seats() {
		a.shares = append(a.shares, a.share(seat))
	}
	a.keep()
	a.fill(0, a.Running)
	for a.relieve() {
	}
	a.fill(a.Running, a.Seats())
	for i := range a.Workers {
		w := &a.Workers[i]
		slices.Sort(w.Seats)
		w.Cold = a.IsCold(*w, a.claims[i].Warm)
	}
	if a.AnyVersion {
		a.Terms = decide(a.Workers, a.Layout) // the version is that of seat 0's holder
	}
	return &a.Roster
}

// assignment is a roster in the making.
type assignment struct {
	Roster
	claims []Claim   // in the order of Workers
	shares [][]int32 // by seat
}

// dropStaleClaims leaves each seat with the worker that was assigned it last.
func (a *assignment) dropStaleClaims() {
	holders := map[int]int{}
	for i, c := range a.claims {
		a.Workers[i].Seats = nil
		for _, seat := range c.Seats {
			if rival, claimed := holders[seat]; !claimed || c.Generation > a.claims[rival].Generation {
				holders[seat] = i
			}
		}
	}
	for seat, i := range holders {
		a.give(seat, i)
	}
}

// keep frees the seats that cannot stay where they are.
func (a *assignment) keep() {
	for i := range a.Workers {
		w := &a.Workers[i]
		slices.Sort(w.Seats)
		held := w.Seats
		w.Seats = nil
		for _, seat := range held {
			if a.allows(*w, seat) && (seat < a.Running || len(w.Seats) == 0) {
				a.give(seat, i)
			}
		}
	}
}

// fill assigns the free seats of a range.
func (a *assignment) fill(from, to int) {
	for seat := from; seat < to; seat++ {
		if holderOf(a.Workers, seat) < 0 {
			a.give(seat, a.best(seat))
		}
	}
}

// relieve moves one seat from a worker to another that has at least two fewer, and reports whether it could.
func (a *assignment) relieve() bool {
	var seat, from, to, gap, warmth int
	for i, w := range a.Workers {
		for _, s := range w.Seats {
			if s == 0 || len(w.Seats) < 2 {
				continue
			}
			j := a.best(s)
			if g, warm := len(w.Seats)-len(a.Workers[j].Seats), a.warmth(j, s); cmp.Or(g-gap, warm-warmth) >= 0 {
				seat, from, to, gap, warmth = s, i, j, g, warm
			}
		}
	}
	if gap < 2 {
		return false
	}
	a.Workers[from].Seats = slices.DeleteFunc(a.Workers[from].Seats, func(s int) bool { return s == seat })
	a.give(seat, to)
	return true
}

// best returns the worker that should get a seat: with the fewest seats, then the warmest, then the first.
func (a *assignment) best(seat int) int {
	best := -1
	for i, w := range a.Workers {
		if a.allows(w, seat) && (best < 0 || cmp.Or(len(a.Workers[best].Seats)-len(w.Seats), a.warmth(i, seat)-a.warmth(best, seat)) > 0) {
			best = i
		}
	}
	return best
}

func (a *assignment) warmth(worker, seat int) int { return a.claims[worker].Warm.count(a.shares[seat]) }

func (a *assignment) give(seat, worker int) {
	a.Workers[worker].Seats = append(a.Workers[worker].Seats, seat)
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
