package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// cluster returns nodes 1 to count, dealt out over racks.
func cluster(count, racks int) []Node {
	nodes := make([]Node, count)
	for i := range nodes {
		if nodes[i].ID = int32(i + 1); racks > 0 {
			nodes[i].Rack = fmt.Sprint(i % racks)
		}
	}
	return nodes
}

func create(nodes []Node, topics, count, factor int) (partitions []Partition) {
	var load Load
	for topic := range topics {
		for i, replicas := range Place(nodes, load, count, factor) {
			load.Add(replicas)
			partitions = append(partitions, Partition{fmt.Sprint(topic), int32(i), replicas})
		}
	}
	return partitions
}

// apply carries out moves and returns the number of replicas copied.
func apply(partitions []Partition, moves []Move) (copied int) {
	for _, m := range moves {
		i := slices.IndexFunc(partitions, func(p Partition) bool { return p.Topic == m.Topic && p.Index == m.Index })
		partitions[i].Replicas = m.Target
		copied += len(without(m.Target, m.Replicas...))
	}
	return copied
}

// spread returns how far the nodes with the most and the fewest replicas and leaders are apart.
func spread(nodes []Node, partitions []Partition) (replicas, leaders int) {
	p := newPlan(nodes, partitions)
	of := func(load map[int32]int) int {
		ids := ascending(p.ids, load)
		return load[ids[len(ids)-1]] - load[ids[0]]
	}
	return of(p.total.replicas), of(p.total.leaders)
}

func TestPlaceIsEven(t *testing.T) {
	for size := 3; size <= 9; size++ {
		for _, topics := range []int{1, 6, 60} {
			nodes := cluster(size, 0)
			if replicas, leaders := spread(nodes, create(nodes, topics, 60/topics, 3)); replicas > 2 || leaders > 1 {
				t.Errorf("%d nodes, %d topics: replicas differ by %d, leaders by %d", size, topics, replicas, leaders)
			}
		}
	}
}

func TestSuccessorsTakeTurns(t *testing.T) {
	for _, size := range []int{3, 6} {
		successors := map[int32]bool{}
		for _, p := range create(cluster(size, 0), 1, 120, 3) {
			if p.Replicas[0] == 1 {
				successors[p.Replicas[1]] = true
			}
		}
		if len(successors) <= size/2 {
			t.Errorf("of %d nodes only %v take over from node 1", size, successors)
		}
	}
}

func TestRebalanceCopiesOnlyWhatTheNewNodeNeeds(t *testing.T) {
	partitions, nodes := create(cluster(3, 0), 5, 12, 3), cluster(4, 0)
	if copied := apply(partitions, Rebalance(nodes, partitions)); copied != 45 {
		t.Errorf("copied %d of 180 replicas, want a quarter", copied)
	}
	for topic := range slices.Chunk(partitions, 12) {
		if replicas, leaders := spread(nodes, topic); replicas > 2 || leaders > 2 {
			t.Errorf("topic %s: replicas differ by %d, leaders by %d", topic[0].Topic, replicas, leaders)
		}
	}
}

func TestRebalanceOfRandomClusters(t *testing.T) {
	for seed := range testseed.Range(1) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { rebalanceRandomClusters(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func rebalanceRandomClusters(t *testing.T, r *rand.Rand) {
	for range 100 {
		nodes, factor := cluster(3+3*r.IntN(3), 3*r.IntN(2)), 1+r.IntN(3)
		var partitions []Partition
		for i := range 1 + r.IntN(60) {
			p := Partition{Topic: fmt.Sprint(i / 7), Index: int32(i)}
			for _, n := range r.Perm(3 + r.IntN(len(nodes)))[:factor] { // some are not listed
				p.Replicas = append(p.Replicas, int32(n+1))
			}
			partitions = append(partitions, p)
		}
		apply(partitions, Rebalance(nodes, partitions))
		for _, p := range partitions {
			places := map[any]bool{}
			for _, n := range p.Replicas {
				if rack := nodes[n-1].Rack; rack != "" {
					places[rack] = true
				} else {
					places[n] = true
				}
			}
			if len(places) != factor || len(p.Replicas) != factor {
				t.Fatalf("%v on %v", p, nodes)
			}
		}
		replicas, leaders := spread(nodes, partitions)
		if again := Rebalance(nodes, partitions); replicas > 1 || leaders > 1 || again != nil {
			t.Fatalf("%v on %v: replicas differ by %d, leaders by %d, and then %v", partitions, nodes, replicas, leaders, again)
		}
	}
}

func TestResize(t *testing.T) {
	nodes := cluster(3, 0)
	nodes[1].Down = true
	for _, c := range []struct {
		have   []int32
		factor int
		want   string
	}{
		{[]int32{1}, 0, "[1]"},
		{[]int32{1}, 2, "[1 3]"},
		{[]int32{1}, 5, "[1 2 3]"},
		{[]int32{1, 2, 3}, 2, "[1 3]"},
		{[]int32{1, 9}, 2, "[1 3]"},
		{[]int32{1, 2, 8, 9}, 4, "[1 2 3 8]"},
	} {
		partitions := []Partition{{Replicas: c.have}}
		apply(partitions, Resize(nodes, partitions, func(Partition) int { return c.factor }))
		if got := fmt.Sprint(slices.Sorted(slices.Values(partitions[0].Replicas))); got != c.want {
			t.Errorf("%v with factor %d: %s, want %s", c.have, c.factor, got, c.want)
		}
	}
}

func BenchmarkRebalance(b *testing.B) {
	partitions := create(cluster(3, 0), 100, 100, 3)
	for b.Loop() {
		Rebalance(cluster(4, 0), partitions)
	}
}
