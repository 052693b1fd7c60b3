package log

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/status"
)

// Groups: the names that begin with kafka_ are kafka_exporter's.
var (
	kafkaGroupMembers = families.New(metrics.Gauge, "kafka_consumergroup_members",
		"Members of the group.", "consumergroup")
	kafkaGroupOffset = families.New(metrics.Gauge, "kafka_consumergroup_current_offset",
		"Offset that the group has committed; -1 for a partition without one, of a topic of which it has others. For a share group, its first unfinished offset.", "consumergroup", "topic", "partition")
	kafkaGroupOffsetSum = families.New(metrics.Gauge, "kafka_consumergroup_current_offset_sum",
		"Offsets that the group has committed, of all partitions of the topic together.", "consumergroup", "topic")
	kafkaGroupLag = families.New(metrics.Gauge, "kafka_consumergroup_lag",
		"Offsets from the committed one to the end of the partition; -1 where none is committed. For a share group, its unfinished offsets.", "consumergroup", "topic", "partition")
	kafkaGroupLagSum = families.New(metrics.Gauge, "kafka_consumergroup_lag_sum",
		"Lag of the group in all partitions of the topic together.", "consumergroup", "topic")

	groupStableLag = families.New(metrics.Gauge, "millrace_consumergroup_stable_lag",
		"Lag without what is behind open transactions: what a reader of committed data could have read already.", "consumergroup", "topic", "partition")
	groupsByState = families.New(metrics.Gauge, "millrace_consumergroups",
		"Groups that this node coordinates, by state.", "state")
)

// collectGroups emits group metrics. It adds the offsets of other leaders to leaders.
func (n *Node) collectGroups(ctx context.Context, e metrics.Emitter, im *meta.Image, leaders map[partitionKey]partitionOffsets) {
	// Partitions that are loading are missing; their groups come with the next scrape.
	groups, _ := n.groups.Snapshot(ctx)
	if n.peers != nil {
		topics := map[string]bool{}
		for _, g := range groups {
			for _, o := range g.Offsets {
				topics[o.Topic] = true
			}
		}
		n.addRemoteOffsets(ctx, im, topics, leaders)
	}
	states := map[string]int{}
	for i := range groups {
		g := &groups[i]
		states[g.State]++
		e.Value(kafkaGroupMembers, float64(g.Members), metrics.Label("consumergroup", g.ID))
		for offsets := g.Offsets; len(offsets) > 0; {
			topic := offsets[0].Topic
			end := 1
			for end < len(offsets) && offsets[end].Topic == topic {
				end++
			}
			if t := im.TopicByName(topic); t != nil {
				collectLag(e, g.ID, t, offsets[:end], leaders)
			}
			offsets = offsets[end:]
		}
	}
	for state, count := range states {
		e.Value(groupsByState, float64(count), metrics.Label("state", state))
	}
}

// collectLag emits the lag on every partition of a topic for which the group has any
// offset, as kafka_exporter does by default.
func collectLag(e metrics.Emitter, id string, t *meta.Topic, offsets []group.Offset, leaders map[partitionKey]partitionOffsets) {
	committed := make(map[int32]group.Offset, len(offsets))
	for _, o := range group.WithAddedPartitions(offsets, func([16]byte) int { return len(t.Partitions) }) {
		if o.Share == nil || o.TopicID == t.ID && o.Offset >= 0 {
			committed[o.Partition] = o
		}
	}
	var offsetSum, lagSum int64
	for _, p := range t.Partitions {
		at, known := leaders[partitionKey{t.Name, p.Index}]
		if !known {
			continue
		}
		labels := metrics.Label("consumergroup", id, "topic", t.Name, "partition", strconv.Itoa(int(p.Index)))
		o, ok := committed[p.Index]
		if !ok {
			e.Value(kafkaGroupOffset, -1, labels)
			e.Value(kafkaGroupLag, -1, labels)
			continue
		}
		offset, lag := o.Offset, o.Lag(at.oldest, at.high)
		offsetSum, lagSum = offsetSum+offset, lagSum+lag
		e.Value(kafkaGroupOffset, float64(offset), labels)
		e.Value(kafkaGroupLag, float64(lag), labels)
		e.Value(groupStableLag, float64(o.Lag(at.oldest, at.stable)), labels)
	}
	labels := metrics.Label("consumergroup", id, "topic", t.Name)
	e.Value(kafkaGroupOffsetSum, float64(offsetSum), labels)
	e.Value(kafkaGroupLagSum, float64(lagSum), labels)
}

// logRanges implements broker.Options.LogRanges.
func (n *Node) logRanges(ctx context.Context, topics map[string]bool) broker.LogRanges {
	offsets := map[partitionKey]partitionOffsets{}
	for _, p := range n.replicas.Partitions() {
		if topics[p.Topic()] {
			offsets[partitionKey{p.Topic(), p.Index()}] = partitionOffsets{oldest: p.LogStart(), high: p.HighWatermark()}
		}
	}
	if n.peers != nil {
		n.addRemoteOffsets(ctx, n.meta.Image(), topics, offsets)
	}
	return func(topic string, partition int32) (start, end int64, known bool) {
		at, known := offsets[partitionKey{topic, partition}]
		return at.oldest, at.high, known
	}
}

// methodOffsets asks a node where the partitions that it leads end. A group's coordinator
// reports the group's lag, but leads only some of its partitions.
const methodOffsets = "metrics.offsets"

// offsetsTimeout is how long a scrape waits for another node.
const offsetsTimeout = 2 * time.Second

// ledOffsets is one partition in the response to methodOffsets.
type ledOffsets struct {
	Topic                string
	Index                int32
	Oldest, High, Stable int64
}

// serveOffsets answers the scrapes of other nodes. A request lists topics in order.
func (n *Node) serveOffsets() {
	n.links.Handle(methodOffsets, func(_ context.Context, _ int32, request []byte) ([]byte, error) {
		var topics []string
		if err := json.Unmarshal(request, &topics); err != nil {
			return nil, err
		}
		var led []ledOffsets
		for _, p := range n.replicas.Partitions() {
			if _, wanted := slices.BinarySearch(topics, p.Topic()); wanted {
				led = append(led, ledOffsets{Topic: p.Topic(), Index: p.Index(), Oldest: p.LogStart(), Stable: p.LastStable(), High: p.HighWatermark()})
			}
		}
		return json.Marshal(led)
	})
}

// addRemoteOffsets adds to offsets the partitions of topics that other nodes lead. Those whose
// leader does not answer stay missing.
func (n *Node) addRemoteOffsets(ctx context.Context, im *meta.Image, topics map[string]bool, offsets map[partitionKey]partitionOffsets) {
	var others []int32
	for b := range im.Brokers() {
		if b.NodeID != n.opts.NodeID && !b.Fenced && len(topics) > 0 {
			others = append(others, b.NodeID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, offsetsTimeout)
	defer cancel()
	request, _ := json.Marshal(slices.Sorted(maps.Keys(topics))) // strings cannot fail
	for _, led := range status.Gather[[]ledOffsets](ctx, n.links, others, methodOffsets, request) {
		for _, p := range *led {
			// During a hand-over two nodes can claim a partition.
			if key := (partitionKey{p.Topic, p.Index}); p.High >= offsets[key].high {
				offsets[key] = partitionOffsets{oldest: p.Oldest, high: p.High, stable: p.Stable}
			}
		}
	}
}
