// Package placement decides which nodes hold the replicas of a partition. The controller uses
// it for new partitions and retiring nodes, the command line for the plans that it shows:
//
//	for _, m := range placement.Rebalance(nodes, partitions) {
//		fmt.Println(m.Topic, m.Index, m.Replicas, "->", m.Target)
//	}
//
// It spreads a partition over racks first, then a topic over nodes, then all replicas over
// nodes. It counts replicas, not bytes. The same input always gives the same plan.
package placement

import (
	"cmp"
	"maps"
	"slices"
)

// Node is a node that may hold replicas.
type Node struct {
	ID int32
	// Rack is "" for a node that shares a rack with no other.
	Rack string
	// Down nodes keep their replicas, and get new ones only if no other node can.
	Down bool
}

// Partition is a partition and its replicas. The first replica is the preferred leader.
type Partition struct {
	Topic    string
	Index    int32
	Replicas []int32
}

// Move gives a partition other replicas, or the same ones in another order.
type Move struct {
	Partition
	Target []int32
}

// Load counts the replicas and preferred leaders of each node. The zero value is empty.
type Load struct {
	replicas, leaders map[int32]int
	successors        map[[2]int32]int // by the first two replicas
}

// Add counts the replicas of a partition.
func (l *Load) Add(replicas []int32) { l.count(replicas, 1) }

// Remove undoes Add.
func (l *Load) Remove(replicas []int32) { l.count(replicas, -1) }

func (l *Load) count(replicas []int32, delta int) {
	if l.replicas == nil {
		*l = Load{map[int32]int{}, map[int32]int{}, map[[2]int32]int{}}
	}
	if len(replicas) > 1 {
		l.successors[[2]int32(replicas)] += delta
	}
	for i, n := range replicas {
		l.replicas[n] += delta
		if i == 0 {
			l.leaders[n] += delta
		}
	}
}

// Place returns the replicas of count new partitions of one topic, given the cluster's load.
// factor must be between 1 and len(nodes).
func Place(nodes []Node, load Load, count, factor int) [][]int32 {
	p := newPlan(nodes, make([]Partition, count))
	p.total = Load{maps.Clone(load.replicas), maps.Clone(load.leaders), maps.Clone(load.successors)}
	placed := make([][]int32, count)
	for i, e := range p.entries {
		leader := slices.MinFunc(p.ids, func(a, b int32) int {
			return cmp.Or(p.compareUp(a, b), p.compareLeaders(e, a, b), p.byFitness(e, nil)(a, b))
		})
		p.assign(e, []int32{leader})
		p.resize(e, factor)
		placed[i] = e.target
	}
	return placed
}

// Resize returns the moves that give each partition factor(partition) replicas, as far as
// there are nodes, and that replace replicas on nodes which are not listed. A replica without
// a replacement stays. A partition whose factor is 0 only counts as load.
func Resize(nodes []Node, partitions []Partition, factor func(Partition) int) []Move {
	p := newPlan(nodes, partitions)
	for _, e := range p.entries {
		if n := factor(e.Partition); n > 0 {
			p.resize(e, n)
		}
	}
	return p.moves()
}

// plan is an assignment under construction.
type plan struct {
	nodes   map[int32]Node
	ids     []int32 // keys of nodes, ascending
	entries []*entry
	total   Load
}

// entry is a partition of a plan.
type entry struct {
	Partition
	target []int32
	topic  *Load
}

func newPlan(nodes []Node, partitions []Partition) *plan {
	p := &plan{nodes: map[int32]Node{}}
	for _, n := range nodes {
		p.nodes[n.ID] = n
		p.ids = append(p.ids, n.ID)
	}
	slices.Sort(p.ids)
	topics := map[string]*Load{}
	for _, partition := range partitions {
		if topics[partition.Topic] == nil {
			topics[partition.Topic] = new(Load)
		}
		e := &entry{Partition: partition, topic: topics[partition.Topic]}
		p.assign(e, partition.Replicas)
		p.entries = append(p.entries, e)
	}
	return p
}

func (p *plan) assign(e *entry, target []int32) {
	for _, l := range []*Load{&p.total, e.topic} {
		l.Remove(e.target)
		l.Add(target)
	}
	e.target = target
}

func (p *plan) moves() []Move {
	var moves []Move
	for _, e := range p.entries {
		if !slices.Equal(e.Replicas, e.target) {
			moves = append(moves, Move{e.Partition, e.target})
		}
	}
	return moves
}

// resize gives e factor replicas and keeps as many of the present ones as it can.
func (p *plan) resize(e *entry, factor int) {
	var kept, unlisted []int32
	for _, n := range e.target {
		if _, ok := p.nodes[n]; ok {
			kept = append(kept, n)
		} else {
			unlisted = append(unlisted, n)
		}
	}
	if len(e.target) == factor && len(kept) == min(factor, len(p.ids)) {
		return
	}
	p.assign(e, nil)
	for len(kept) > factor {
		kept = without(kept, slices.MaxFunc(kept, p.byFitness(e, kept)))
	}
	for len(kept) < min(factor, len(p.ids)) {
		kept = append(kept, slices.MinFunc(without(p.ids, kept...), p.byFitness(e, kept)))
	}
	p.assign(e, append(p.order(e, kept), unlisted[:min(len(unlisted), factor-len(kept))]...))
}

// byFitness orders nodes, best first, as holders of a replica of e beside others.
func (p *plan) byFitness(e *entry, others []int32) func(a, b int32) int {
	return func(a, b int32) int {
		return cmp.Or(
			p.compareUp(a, b),
			p.sharingRack(a, others)-p.sharingRack(b, others),
			e.topic.replicas[a]-e.topic.replicas[b],
			p.total.replicas[a]-p.total.replicas[b],
			p.compareSuccessors(others, a, b),
		)
	}
}

func (p *plan) compareUp(a, b int32) int {
	switch {
	case p.nodes[a].Down == p.nodes[b].Down:
		return 0
	case p.nodes[a].Down:
		return 1
	}
	return -1
}

// compareSuccessors prefers the node that stands second to the first of replicas less often.
func (p *plan) compareSuccessors(replicas []int32, a, b int32) int {
	if len(replicas) == 0 {
		return 0
	}
	return p.total.successors[[2]int32{replicas[0], a}] - p.total.successors[[2]int32{replicas[0], b}]
}

func (p *plan) compareLeaders(e *entry, a, b int32) int {
	return cmp.Or(e.topic.leaders[a]-e.topic.leaders[b], p.total.leaders[a]-p.total.leaders[b])
}

// sharingRack returns how many other nodes of replicas are in the rack of node.
func (p *plan) sharingRack(node int32, replicas []int32) int {
	count := 0
	if rack := p.nodes[node].Rack; rack != "" {
		for _, n := range replicas {
			if n != node && p.nodes[n].Rack == rack {
				count++
			}
		}
	}
	return count
}

// order puts the replica that leads least in front. The followers take turns in second
// place, so that the partitions of a failed node do not all go to the same successor.
func (p *plan) order(e *entry, replicas []int32) []int32 {
	if len(replicas) < 2 {
		return replicas
	}
	leader := slices.MinFunc(replicas, func(a, b int32) int { return p.compareLeaders(e, a, b) })
	ordered := append([]int32{leader}, without(replicas, leader)...)
	slices.SortStableFunc(ordered[1:], func(a, b int32) int { return p.compareSuccessors(ordered, a, b) })
	return ordered
}

func without(nodes []int32, drop ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(n int32) bool { return slices.Contains(drop, n) })
}
