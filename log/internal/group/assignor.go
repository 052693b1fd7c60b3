package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/log/internal/coord"
)

// defaultAssignor is used when no member requests an assignor.
const defaultAssignor = "uniform"

// assignors maps client-facing names to server-side assignors.
var assignors = map[string]assignor{"uniform": uniform, "range": ranges}

// assignorNames lists the assignors, default first.
var assignorNames = []string{"uniform", "range"}

// Assignors returns the assignor names, default first, as a Kafka config list.
func Assignors() string { return strings.Join(assignorNames, ",") }

// assignor is a pure function that assigns each partition of a subscribed topic to exactly
// one of its subscribers. out[i] is the assignment of subscribers[i].
type assignor func(subscribers []subscriber, counts map[[16]byte]int32) (out []partitions)

// subscriber is an assignor's view of a member. Subscribers are sorted by ID.
type subscriber struct {
	id       string
	instance *string
	topics   [][16]byte // existing topics only, sorted
	owned    partitions // previous target assignment
}

func (s *subscriber) reads(topic [16]byte) bool {
	_, ok := slices.BinarySearchFunc(s.topics, topic, compareIDs)
	return ok
}

// updateTarget computes the group epoch's target assignment and stages what changed.
func (g *consumerGroup) updateTarget(topics coord.Topics) {
	if g.epoch <= g.targetEpoch {
		return
	}
	counts := map[[16]byte]int32{}
	subscribers := make([]subscriber, 0, len(g.members))
	for _, id := range g.sortedIDs() {
		m := g.members[id]
		s := subscriber{id: id, instance: m.instance, topics: g.subscribedIDs(m, topics), owned: g.target[id]}
		subscribers = append(subscribers, s)
	}
	for _, name := range g.topics() {
		if id, n, ok := topics.Topic(name); ok && n > 0 {
			counts[id] = n
		}
	}
	for i, p := range assignors[g.assignorName()](subscribers, counts) {
		id := subscribers[i].id
		if old, ok := g.target[id]; !ok || !old.sameKeys(p) {
			g.target[id] = p
			g.stage(memberTargetKey, id, targetValue(p))
		}
	}
	g.targetEpoch = g.epoch
	g.stage(targetEpochKey, "", targetEpochValue(g.targetEpoch))
}

// existing returns the partitions of s.owned that still exist and are subscribed to.
func existing(s *subscriber, counts map[[16]byte]int32) []topicPartition {
	var tps []topicPartition
	for tp := range s.owned {
		if tp.index < counts[tp.topic] && s.reads(tp.topic) {
			tps = append(tps, tp)
		}
	}
	slices.SortFunc(tps, compareTopicPartitions)
	return tps
}

// ranges is Kafka's range assignor. It gives each member consecutive partitions of each
// topic; the first members get the remainder. Members keep one order across topics, static
// members first, so topics with equal partition counts and subscribers are co-partitioned,
// as joins require.
func ranges(subscribers []subscriber, counts map[[16]byte]int32) []partitions {
	out := emptyTargets(len(subscribers))
	order := make([]int, len(subscribers))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		x, y := &subscribers[a], &subscribers[b]
		if (x.instance == nil) != (y.instance == nil) {
			return cmp.Compare(rank(x.instance), rank(y.instance))
		}
		return cmp.Or(cmp.Compare(text(x.instance), text(y.instance)), cmp.Compare(x.id, y.id))
	})
	readers := map[[16]byte][]int{}
	for _, i := range order {
		for _, topic := range subscribers[i].topics {
			readers[topic] = append(readers[topic], i)
		}
	}
	for topic, members := range readers {
		n, m := counts[topic], int32(len(members))
		next := int32(0)
		for k, i := range members {
			size := n / m
			if int32(k) < n%m {
				size++
			}
			for range size {
				out[i][topicPartition{topic, next}] = 0
				next++
			}
		}
	}
	return out
}

// rank puts static members before the others.
func rank(instance *string) int {
	if instance != nil {
		return 0
	}
	return 1
}

func emptyTargets(n int) []partitions {
	out := make([]partitions, n)
	for i := range out {
		out[i] = partitions{}
	}
	return out
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// uniform balances partition counts to within one and moves as few partitions as possible.
// With different subscriptions, balanced means that no chain of moves can shift a
// partition from a member to one that has at least two fewer.
func uniform(subscribers []subscriber, counts map[[16]byte]int32) []partitions {
	if len(subscribers) == 0 {
		return nil
	}
	if sameTopics(subscribers) {
		return uniformHomogeneous(subscribers, counts)
	}
	return newBalance(subscribers, counts).run()
}

func sameTopics(subscribers []subscriber) bool {
	for _, s := range subscribers[1:] {
		if !slices.Equal(s.topics, subscribers[0].topics) {
			return false
		}
	}
	return true
}

// uniformHomogeneous handles identical subscriptions. Each member keeps its partitions up
// to its quota, and the rest are dealt round-robin. Members that already have more get the
// larger quotas first.
func uniformHomogeneous(subscribers []subscriber, counts map[[16]byte]int32) []partitions {
	total := 0
	for _, topic := range subscribers[0].topics {
		total += int(counts[topic])
	}
	quota, more := total/len(subscribers), total%len(subscribers)
	kept := make([][]topicPartition, len(subscribers))
	quotas := make([]int, len(subscribers))
	for i := range subscribers {
		kept[i] = existing(&subscribers[i], counts)
		quotas[i] = quota
		if len(kept[i]) > quota && more > 0 {
			quotas[i]++
			more--
		}
	}
	for i := 0; i < len(quotas) && more > 0; i++ {
		if quotas[i] == quota {
			quotas[i]++
			more--
		}
	}
	out := emptyTargets(len(subscribers))
	taken := map[topicPartition]bool{}
	for i, tps := range kept {
		for _, tp := range tps {
			if len(out[i]) < quotas[i] && !taken[tp] {
				out[i][tp], taken[tp] = 0, true
			}
		}
	}
	next := 0
	for _, tp := range allPartitions(subscribers[0].topics, counts) {
		if taken[tp] {
			continue
		}
		for len(out[next]) >= quotas[next] {
			next = (next + 1) % len(out)
		}
		out[next][tp] = 0
		next = (next + 1) % len(out)
	}
	return out
}

// allPartitions returns the topics' partitions in order.
func allPartitions(topics [][16]byte, counts map[[16]byte]int32) []topicPartition {
	var all []topicPartition
	for _, topic := range topics {
		for i := range counts[topic] {
			all = append(all, topicPartition{topic, i})
		}
	}
	return all
}
