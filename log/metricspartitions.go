package log

import (
	"strconv"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/replica"
)

// Topics and partitions: the names that begin with kafka_ are kafka_exporter's, with
// its labels and what they mean there. Dashboards expect each series once, so a partition's come
// from its leader, and the others from the controller.
var (
	kafkaBrokers = families.New(metrics.Gauge, "kafka_brokers",
		"Brokers in the cluster that are not fenced.")
	kafkaTopicPartitions = families.New(metrics.Gauge, "kafka_topic_partitions",
		"Partitions of the topic.", "topic")
	kafkaCurrentOffset = families.New(metrics.Gauge, "kafka_topic_partition_current_offset",
		"Offset after the last committed record (the high watermark).", "topic", "partition")
	kafkaOldestOffset = families.New(metrics.Gauge, "kafka_topic_partition_oldest_offset",
		"Offset of the first record.", "topic", "partition")
	kafkaInSync = families.New(metrics.Gauge, "kafka_topic_partition_in_sync_replica",
		"Replicas that are in sync.", "topic", "partition")
	kafkaLeader = families.New(metrics.Gauge, "kafka_topic_partition_leader",
		"Node id of the leader; -1 if there is none.", "topic", "partition")
	kafkaLeaderPreferred = families.New(metrics.Gauge, "kafka_topic_partition_leader_is_preferred",
		"1 if the leader is the first of the replicas.", "topic", "partition")
	kafkaReplicas = families.New(metrics.Gauge, "kafka_topic_partition_replicas",
		"Replicas.", "topic", "partition")
	kafkaUnderReplicated = families.New(metrics.Gauge, "kafka_topic_partition_under_replicated_partition",
		"1 if fewer replicas are in sync than there are.", "topic", "partition")

	partitionSize = families.New(metrics.Gauge, "millrace_partition_size_bytes",
		"Bytes of the partition's segments on this node's disk.", "topic", "partition")
	partitionStable = families.New(metrics.Gauge, "millrace_partition_last_stable_offset",
		"Offset up to which transactions are decided: readers of committed data see nothing above it. "+
			"If it stands still below kafka_topic_partition_current_offset, a transaction is stuck.", "topic", "partition")
	partitionsLed = families.New(metrics.Gauge, "millrace_partitions_led",
		"Partitions that this node leads.")
	partitionsOffline = families.New(metrics.Gauge, "millrace_partitions_offline",
		"Partitions that this node should lead and cannot open; on the controller also those without a leader.")
)

// partitionOffsets holds the log start offset, high watermark and last stable offset.
type partitionOffsets struct{ oldest, high, stable int64 }

type partitionKey struct {
	topic string
	index int32
}

// collectPartitions emits partition metrics and returns the offsets of local leaders.
func (n *Node) collectPartitions(e metrics.Emitter, im *meta.Image) map[partitionKey]partitionOffsets {
	led := n.replicas.Partitions()
	open := make(map[partitionKey]*replica.Partition, len(led))
	for _, p := range led {
		open[partitionKey{p.Topic(), p.Index()}] = p
	}
	leaders := make(map[partitionKey]partitionOffsets, len(led))
	offline, controller := 0, n.peers == nil || n.meta.Quorum().LeaderNode == n.opts.NodeID
	for t := range im.Topics() {
		if controller {
			e.Value(kafkaTopicPartitions, float64(len(t.Partitions)), metrics.Label("topic", t.Name))
		}
		for _, p := range t.Partitions {
			if p.Leader != n.opts.NodeID && (p.Leader >= 0 || !controller) {
				continue
			}
			key := partitionKey{t.Name, p.Index}
			labels := metrics.Label("topic", t.Name, "partition", strconv.Itoa(int(p.Index)))
			collectReplicas(e, p, labels)
			if at := open[key]; at != nil && at.TopicID() == t.ID {
				leaders[key] = collectOffsets(e, at, labels)
				collectTiered(e, at.TierStatus(), labels)
			} else {
				offline++
			}
		}
	}
	brokers := 0
	for b := range im.Brokers() {
		if !b.Fenced {
			brokers++
		}
	}
	if controller {
		e.Value(kafkaBrokers, float64(brokers), nil)
	}
	e.Value(partitionsLed, float64(len(leaders)), nil)
	e.Value(partitionsOffline, float64(offline), nil)
	return leaders
}

func collectReplicas(e metrics.Emitter, p *meta.Partition, labels metrics.Labels) {
	e.Value(kafkaLeader, float64(p.Leader), labels)
	e.Value(kafkaReplicas, float64(len(p.Replicas)), labels)
	e.Value(kafkaInSync, float64(len(p.ISR)), labels)
	e.Bool(kafkaLeaderPreferred, len(p.Replicas) > 0 && p.Leader == p.Replicas[0].NodeID, labels)
	e.Bool(kafkaUnderReplicated, len(p.ISR) < len(p.Replicas), labels)
}

// collectOffsets reads the last stable offset first, so it never exceeds the high
// watermark.
func collectOffsets(e metrics.Emitter, p *replica.Partition, labels metrics.Labels) partitionOffsets {
	at := partitionOffsets{oldest: p.LogStart(), stable: p.LastStable()}
	at.high = p.HighWatermark()
	e.Value(kafkaCurrentOffset, float64(at.high), labels)
	e.Value(kafkaOldestOffset, float64(at.oldest), labels)
	e.Value(partitionStable, float64(at.stable), labels)
	e.Value(partitionSize, float64(p.Size()), labels)
	return at
}
