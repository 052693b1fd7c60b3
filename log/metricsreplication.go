package log

import (
	"strconv"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/status"
)

// Replication, under the names that the Prometheus JMX exporter gives Kafka's MBeans. Dashboards
// add them up over the nodes, so each thing is counted by one: a partition by its leader, and
// the cluster by the active controller.
var (
	underReplicated = families.New(metrics.Gauge, "kafka_server_replicamanager_underreplicatedpartitions",
		"Partitions led by this node that have replicas out of sync, not counting replicas that a reassignment adds.")
	underMinISR = families.New(metrics.Gauge, "kafka_server_replicamanager_underminisrpartitioncount",
		"Partitions led by this node that refuse acks=all, because fewer than min.insync.replicas are in sync.")
	atMinISR = families.New(metrics.Gauge, "kafka_server_replicamanager_atminisrpartitioncount",
		"Partitions led by this node that have exactly min.insync.replicas in sync.")
	reassigning = families.New(metrics.Gauge, "kafka_server_replicamanager_reassigningpartitions",
		"Partitions led by this node that are moving, or queued for it.")
	leaderCount = families.New(metrics.Gauge, "kafka_server_replicamanager_leadercount",
		"Partitions that the metadata says this node leads.")
	replicaCount = families.New(metrics.Gauge, "kafka_server_replicamanager_partitioncount",
		"Replicas on this node, leaders included.")
	offlineReplicas = families.New(metrics.Gauge, "kafka_server_replicamanager_offlinereplicacount",
		"Replicas on this node that are out of service.")
	isrShrinks = families.New(metrics.Counter, "kafka_server_replicamanager_isrshrinks_total",
		"Replicas that left the ISR of a partition led by this node.")
	isrExpands = families.New(metrics.Counter, "kafka_server_replicamanager_isrexpands_total",
		"Replicas that joined the ISR of a partition led by this node.")
	isrFailures = families.New(metrics.Counter, "kafka_server_replicamanager_failedisrupdates_total",
		"ISR changes that this node proposed, and the controller rejected or did not answer.")
	maxReplicaLag = families.New(metrics.Gauge, "kafka_server_replicafetchermanager_maxlag",
		"Most records by which a follower on this node is behind its leader.")
	replicationIn = families.New(metrics.Counter, "kafka_server_brokertopicmetrics_replicationbytesin_total",
		"Bytes that this node copied from leaders.")
	replicationOut = families.New(metrics.Counter, "kafka_server_brokertopicmetrics_replicationbytesout_total",
		"Bytes that this node sent to followers.")
	replicaLag = families.New(metrics.Gauge, "kafka_server_fetcherlagmetrics_consumerlag",
		"Records by which this node's follower is behind its leader.", "topic", "partition")
	replicationBacklog = families.New(metrics.Gauge, "millrace_replication_backlog_bytes",
		"Bytes that this node's out-of-sync replicas still have to copy.")

	activeController = families.New(metrics.Gauge, "kafka_controller_kafkacontroller_activecontrollercount",
		"1 if this node is the controller. The controller's other gauges, too, are 0 on the other nodes.")
	activeBrokers = families.New(metrics.Gauge, "kafka_controller_kafkacontroller_activebrokercount",
		"Nodes that are not fenced.")
	fencedBrokers = families.New(metrics.Gauge, "kafka_controller_kafkacontroller_fencedbrokercount",
		"Nodes that are fenced: down, cut off or starting.")
	leaderless = families.New(metrics.Gauge, "kafka_controller_kafkacontroller_offlinepartitionscount",
		"Partitions without a leader.")
	leaderImbalance = families.New(metrics.Gauge, "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
		"Partitions led by another replica than their first.")
	uncleanElections = families.New(metrics.Counter, "kafka_controller_controllerstats_uncleanleaderelections_total",
		"Leaders that this node, as controller, elected although they could lack acknowledged records.")
	leaderElections = families.New(metrics.Counter, "millrace_leader_elections_total",
		"Partition leaders that this node elected as controller, unclean ones included.")
	clockOffset = families.New(metrics.Gauge, "millrace_clock_offset_seconds",
		"Difference between this node's clock and the cluster's.")
)

func (n *Node) collectReplication(e metrics.Emitter, im *meta.Image) {
	led := status.Count(im, func(p *meta.Partition) bool { return p.Leader == n.opts.NodeID })
	e.Value(underReplicated, float64(led.UnderReplicated), nil)
	e.Value(underMinISR, float64(led.UnderMinISR), nil)
	e.Value(atMinISR, float64(led.AtMinISR), nil)
	e.Value(reassigning, float64(led.Reassigning), nil)
	e.Value(leaderCount, float64(led.Partitions), nil)
	s := n.replicas.Stats()
	e.Value(offlineReplicas, float64(s.OutOfService), nil)
	e.Value(isrShrinks, float64(s.ISRShrinks), nil)
	e.Value(isrExpands, float64(s.ISRExpands), nil)
	e.Value(isrFailures, float64(s.FailedISRUpdates), nil)
	e.Value(maxReplicaLag, float64(s.MaxLag), nil)
	e.Value(replicationIn, float64(s.BytesIn), nil)
	e.Value(replicationOut, float64(s.BytesOut), nil)
	e.Value(replicationBacklog, float64(s.BacklogBytes), nil)
}

// collectFollowers emits the replicas that collectPartitions did not find among the leaders.
func (n *Node) collectFollowers(e metrics.Emitter, leaders map[partitionKey]partitionOffsets) {
	replicas := n.replicas.Replicas()
	e.Value(replicaCount, float64(len(replicas)), nil)
	for _, r := range replicas {
		if _, led := leaders[partitionKey{r.Topic, r.Index}]; !led && !r.Leader {
			labels := metrics.Label("topic", r.Topic, "partition", strconv.Itoa(int(r.Index)))
			e.Value(partitionSize, float64(r.SizeBytes), labels)
			e.Value(replicaLag, float64(r.Lag), labels)
		}
	}
}

func (n *Node) collectController(e metrics.Emitter, im *meta.Image) {
	active := n.meta.Quorum().LeaderNode == n.opts.NodeID
	unfenced, fenced := 0, 0
	for b := range im.Brokers() {
		if active && b.Fenced {
			fenced++
		} else if active {
			unfenced++
		}
	}
	all := status.Count(im, func(*meta.Partition) bool { return active })
	e.Bool(activeController, active, nil)
	e.Value(activeBrokers, float64(unfenced), nil)
	e.Value(fencedBrokers, float64(fenced), nil)
	e.Value(leaderless, float64(all.Offline), nil)
	e.Value(leaderImbalance, float64(all.NotPreferred), nil)
	elections := n.meta.Elections()
	e.Value(uncleanElections, float64(elections.Unclean), nil)
	e.Value(leaderElections, float64(elections.Clean+elections.Unclean), nil)
	if n.heartbeats != nil {
		e.Value(clockOffset, n.heartbeats.Status().ClockOffset.Seconds(), nil)
	}
}
