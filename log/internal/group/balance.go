package group

import (
	"cmp"
	"slices"
)

// balance is the uniform assignor for members with different subscriptions.
//
// Giving each free partition to its least loaded subscriber is not enough: later
// partitions may fit no other member, and departures leave the rest uneven. Nor is moving
// partitions from the most to the least loaded member, since the two may be linked only
// through a third. So a breadth-first search runs from the least loaded member over
// possible donors until it finds one with at least two more partitions, and each member on
// that path passes one along. Only the loads at the two ends change, so every path
// improves the balance and the process terminates.
//
//  1. Every partition always belongs to exactly one subscriber of its topic.
//  2. Paths are shortest paths, and each moves one partition per edge.
//
// A search visits each topic and member once, so its cost is linear in subscriptions and
// owners. work limits the total; if it runs out, the assignment is complete but may be
// less even.
type balance struct {
	subscribers []subscriber
	counts      map[[16]byte]int32
	out         []partitions
	readers     map[[16]byte][]int    // by topic
	held        map[[16]byte]*holders // by topic
	topics      [][16]byte            // in order
	withLoad    []int                 // partition count -> number of members
	work        int
}

// holders are the members that have partitions of a topic.
type holders struct {
	members  []int                    // ascending
	byMember map[int][]topicPartition // in assignment order
}

// balanceWork is about a fifth of a second.
const balanceWork = 10_000_000

func newBalance(subscribers []subscriber, counts map[[16]byte]int32) *balance {
	b := &balance{subscribers: subscribers, counts: counts, out: emptyTargets(len(subscribers)),
		readers: map[[16]byte][]int{}, held: map[[16]byte]*holders{}, withLoad: []int{len(subscribers)}, work: balanceWork}
	for i, s := range subscribers {
		for _, topic := range s.topics {
			if b.readers[topic] == nil {
				b.topics = append(b.topics, topic)
				b.held[topic] = &holders{byMember: map[int][]topicPartition{}}
			}
			b.readers[topic] = append(b.readers[topic], i)
		}
	}
	slices.SortFunc(b.topics, compareIDs)
	return b
}

func (b *balance) run() []partitions {
	taken := map[topicPartition]bool{}
	for i := range b.subscribers {
		for _, tp := range existing(&b.subscribers[i], b.counts) {
			if !taken[tp] {
				taken[tp] = true
				b.give(i, tp)
			}
		}
	}
	// Topics with few subscribers go first: they are the most constrained.
	byReaders := slices.Clone(b.topics)
	slices.SortStableFunc(byReaders, func(x, y [16]byte) int {
		return cmp.Compare(len(b.readers[x]), len(b.readers[y]))
	})
	for _, topic := range byReaders {
		for i := range b.counts[topic] {
			if tp := (topicPartition{topic, i}); !taken[tp] {
				b.give(b.leastLoaded(b.readers[topic]), tp)
			}
		}
	}
	b.equalize()
	return b.out
}

func (b *balance) give(to int, tp topicPartition) {
	h := b.held[tp.topic]
	if len(h.byMember[to]) == 0 {
		at, _ := slices.BinarySearch(h.members, to)
		h.members = slices.Insert(h.members, at, to)
	}
	h.byMember[to] = append(h.byMember[to], tp)
	b.withLoad[len(b.out[to])]--
	b.out[to][tp] = 0
	for len(b.withLoad) <= len(b.out[to]) {
		b.withLoad = append(b.withLoad, 0)
	}
	b.withLoad[len(b.out[to])]++
}

// take removes the member's most recently assigned partition of a topic, so partitions
// that it owned before move last.
func (b *balance) take(from int, topic [16]byte) topicPartition {
	h := b.held[topic]
	tps := h.byMember[from]
	tp := tps[len(tps)-1]
	h.byMember[from] = tps[:len(tps)-1]
	if len(tps) == 1 {
		at, _ := slices.BinarySearch(h.members, from)
		h.members = slices.Delete(h.members, at, at+1)
	}
	b.withLoad[len(b.out[from])]--
	delete(b.out[from], tp)
	b.withLoad[len(b.out[from])]++
	return tp
}

// maxLoad returns the highest partition count of any member.
func (b *balance) maxLoad() int {
	for b.withLoad[len(b.withLoad)-1] == 0 {
		b.withLoad = b.withLoad[:len(b.withLoad)-1]
	}
	return len(b.withLoad) - 1
}

// leastLoaded returns the first member with the fewest partitions.
func (b *balance) leastLoaded(members []int) int {
	b.work -= len(members)
	return slices.MinFunc(members, func(x, y int) int { return cmp.Compare(len(b.out[x]), len(b.out[y])) })
}

// equalize moves partitions to the least loaded members until no path is left.
func (b *balance) equalize() {
	order := make([]int, len(b.subscribers))
	for i := range order {
		order[i] = i
	}
	for moved := true; moved && b.work > 0; {
		moved = false
		slices.SortStableFunc(order, func(x, y int) int { return cmp.Compare(len(b.out[x]), len(b.out[y])) })
		for _, to := range order {
			for b.work > 0 && b.fill(to) {
				moved = true
			}
		}
	}
}

// fill brings one partition to a member over the shortest path, if there is one.
func (b *balance) fill(to int) bool {
	if b.maxLoad() < len(b.out[to])+2 {
		return false
	}
	type step struct {
		topic [16]byte
		to    int
	}
	reached := map[int]step{to: {}}
	searched := map[[16]byte]bool{}
	for queue := []int{to}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, topic := range b.subscribers[at].topics {
			if searched[topic] {
				continue
			}
			searched[topic] = true
			b.work -= len(b.held[topic].members) + 1
			for _, owner := range b.held[topic].members {
				if _, ok := reached[owner]; ok {
					continue
				}
				reached[owner] = step{topic, at}
				queue = append(queue, owner)
				if len(b.out[owner]) < len(b.out[to])+2 {
					continue
				}
				for from := owner; from != to; {
					s := reached[from]
					b.give(s.to, b.take(from, s.topic))
					from = s.to
				}
				return true
			}
		}
	}
	return false
}
