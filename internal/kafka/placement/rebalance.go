package placement

import "slices"

// Rebalance returns the moves that spread each partition over racks and even out the replicas
// and preferred leaders of the nodes that are up. It also empties nodes that are not listed.
// Replicas go only from the fullest nodes to the emptiest, so little is copied; leaders are
// balanced by reordering, which copies nothing. A balanced cluster needs no moves.
func Rebalance(nodes []Node, partitions []Partition) []Move {
	p := newPlan(nodes, partitions)
	up := slices.DeleteFunc(slices.Clone(p.ids), func(n int32) bool { return p.nodes[n].Down })
	for _, e := range p.entries {
		p.resize(e, len(e.target))
		for p.spreadOverRacks(e, up) {
		}
	}
	for p.moveReplica(up) {
	}
	for p.moveLeader(up) {
	}
	return p.moves()
}

// spreadOverRacks moves a replica of e to a rack that has fewer, and reports whether it did.
func (p *plan) spreadOverRacks(e *entry, up []int32) bool {
	free := without(up, e.target...)
	held := without(up, free...)
	if len(free) == 0 || len(held) == 0 {
		return false
	}
	from := slices.MaxFunc(held, p.byFitness(e, e.target))
	others := without(e.target, from)
	to := slices.MinFunc(free, p.byFitness(e, others))
	if p.sharingRack(to, others) >= p.sharingRack(from, others) {
		return false
	}
	p.replace(e, from, to)
	return true
}

// moveReplica moves a replica to a node that has at least two fewer, and reports whether it did.
func (p *plan) moveReplica(up []int32) bool {
	load := p.total.replicas
	up = ascending(up, load)
	for _, from := range slices.Backward(up) {
		for _, to := range up {
			if load[from]-load[to] < 2 {
				break
			}
			e := p.pick(func(topic *Load) int { return topic.replicas[from] - topic.replicas[to] }, func(e *entry) bool {
				return slices.Contains(e.target, from) && !slices.Contains(e.target, to) &&
					(p.nodes[from].Rack == p.nodes[to].Rack || p.sharingRack(to, e.target) <= p.sharingRack(from, e.target))
			})
			if e != nil {
				p.replace(e, from, to)
				return true
			}
		}
	}
	return false
}

// replace moves a replica. Since the partition is reassigned anyway, its leader is chosen afresh.
func (p *plan) replace(e *entry, from, to int32) {
	target := swapped(e.target, from, to)
	p.assign(e, nil)
	p.assign(e, p.order(e, target))
}

// moveLeader moves a leadership to a node that has at least two fewer, and reports whether it
// did. The two may share no partition, so it searches breadth first for a chain of nodes in
// which each passes one partition to the next.
func (p *plan) moveLeader(up []int32) bool {
	load := p.total.leaders
	up = ascending(up, load)
	for _, first := range slices.Backward(up) {
		if load[first]-load[up[0]] < 2 {
			break
		}
		takes := map[int32]*entry{} // what each node that was reached takes from its predecessor
		for queue := []int32{first}; len(queue) > 0; queue = queue[1:] {
			for _, to := range up {
				if to == first || takes[to] != nil {
					continue
				}
				if takes[to] = p.pickLed(queue[0], to); takes[to] == nil {
					continue
				}
				if load[first]-load[to] >= 2 {
					p.passAlong(takes, to)
					return true
				}
				queue = append(queue, to)
			}
		}
	}
	return false
}

// pickLed returns a partition that from leads and to follows, or nil.
func (p *plan) pickLed(from, to int32) *entry {
	return p.pick(func(topic *Load) int { return topic.leaders[from] - topic.leaders[to] },
		func(e *entry) bool { return slices.Contains(e.target, to) && e.target[0] == from })
}

// passAlong changes the leaders of the chain that ends at a node.
func (p *plan) passAlong(takes map[int32]*entry, to int32) {
	for e := takes[to]; e != nil; e = takes[to] {
		from := e.target[0]
		p.assign(e, swapped(e.target, from, to))
		to = from
	}
}

// pick returns the movable partition whose topic has the highest skew, or nil.
func (p *plan) pick(skew func(topic *Load) int, movable func(*entry) bool) *entry {
	var best *entry
	var highest int
	var rated *Load // a topic's partitions are usually adjacent, and one of them is enough
	for _, e := range p.entries {
		if e.topic == rated || !movable(e) {
			continue
		}
		rated = e.topic
		if s := skew(e.topic); best == nil || s > highest {
			best, highest = e, s
		}
	}
	return best
}

func ascending(nodes []int32, load map[int32]int) []int32 {
	return slices.SortedStableFunc(slices.Values(nodes), func(a, b int32) int { return load[a] - load[b] })
}

// swapped returns a copy of nodes with b in place of a, and a in place of b.
func swapped(nodes []int32, a, b int32) []int32 {
	next := slices.Clone(nodes)
	for i, n := range next {
		switch n {
		case a:
			next[i] = b
		case b:
			next[i] = a
		}
	}
	return next
}
