package health

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// A critical problem stops work, or has taken a machine. With a warning the work continues, or may mend itself.
const critical, warning = "critical", "warning"

// The kinds of problem besides those of clusterapi.
const (
	logUnreachable = "log_unreachable"
	failed         = "pipeline_failed"
	lost           = "pipeline_lost"
	held           = "pipeline_held"
	retrying       = "pipeline_retrying"
	waiting        = "pipeline_waiting"
	refused        = "version_refused"
	lagging        = "pipeline_lagging"
	stalled        = "results_waiting"
	emptyTopic     = "topic_empty"
	suspended      = "tables_suspended"
	losing         = "rows_lost"
	clockAhead     = "time_ahead"
	other          = "other"
)

const nodesPage, partitionsPage = "#/cluster", "#/cluster/partitions"

type kind struct {
	name, severity string
	link           string
	many           string // the title for several pipelines
	advice         string // commands are in backquotes
}

// kinds is ordered from the worst. A cause comes before its effects where both are as bad.
var kinds = []kind{
	{name: logUnreachable, severity: critical, link: nodesPage,
		advice: "Check that the brokers run, and that this machine reaches them. Until then nothing else can be checked."},
	{name: string(clusterapi.NoController), severity: critical, link: nodesPage,
		advice: "An election takes seconds. If this lasts, read the voters' logs: until it ends no leader can be replaced."},
	{name: string(clusterapi.Offline), severity: critical, link: partitionsPage + "?q=offline",
		advice: "Start a node that has their replicas. Until then they can be neither read nor written."},
	{name: string(clusterapi.UnderMinISR), severity: critical, link: partitionsPage + "?q=under-replicated",
		advice: "Start the nodes that are down. Producers and pipelines cannot write there until enough replicas have caught up."},
	{name: string(clusterapi.NodeDown), severity: critical, link: nodesPage,
		advice: "Read its log messages and start it again. If its machine is gone, replace it."},
	{name: string(clusterapi.NodeUnreachable), severity: critical, link: nodesPage,
		advice: "Check that it runs, and its network."},
	{name: failed, severity: critical, many: "%d pipelines have failed",
		advice: "Remove the cause and run it again. It continues from its last commit."},
	{name: lost, severity: critical, many: "%d pipelines are lost",
		advice: "Check the worker's machine, its memory and its network, and run it again. It continues from its last commit."},
	{name: string(clusterapi.LinkCut), severity: warning, link: nodesPage,
		advice: "Check the routes and firewalls between the nodes' --node-listen addresses."},
	{name: string(clusterapi.Damage), severity: warning, link: nodesPage,
		advice: "Check the node's disk. Its log messages name the partitions, and say whether another replica had a good copy."},
	{name: string(clusterapi.NodeFault), severity: warning, link: nodesPage,
		advice: "Read the node's log messages, and check its disk and its clock."},
	{name: string(clusterapi.TierFault), severity: warning, link: nodesPage,
		advice: "Remove the cause; the node then continues by itself. Until then old records may be unreadable, and the disks may fill."},
	{name: string(clusterapi.DiskFilling), severity: warning, link: nodesPage,
		advice: "Topics keep their records until you set a retention. Once the disk is full, the node refuses writes."},
	{name: string(clusterapi.BackupOverdue), severity: warning, link: nodesPage,
		advice: "Remove the cause; backups then continue by themselves. Until then a restore loses all that is newer."},
	{name: string(clusterapi.BackupFaulty), severity: warning, link: nodesPage,
		advice: "Remove the cause. The controller's log messages say when it began."},
	{name: held, severity: warning, many: "%d pipelines are held by a command",
		advice: "It continues when the command is done. If that command has ended, repeat it."},
	{name: retrying, severity: warning, many: "%d pipelines are retrying",
		advice: "Bring back what it cannot reach. It then continues by itself."},
	{name: waiting, severity: warning, many: "%d pipelines wait for a worker",
		advice: "Check that worker. If it has died or frozen, its shard moves when its session expires."},
	{name: string(clusterapi.UnderReplicated), severity: warning, link: partitionsPage + "?q=under-replicated",
		advice: "Start the nodes that are down; replicas then catch up by themselves. Stop no other node meanwhile."},
	{name: refused, severity: warning, many: "New versions of %d pipelines were refused",
		advice: "The earlier version still applies. Correct the file, check it with `millrace plan`, and deploy it again."},
	{name: emptyTopic, severity: warning, many: "%d pipelines read a topic that has never had a record",
		advice: "If the name is misspelt, correct the pipeline's file and run it again. Otherwise this ends with the first record."},
	{name: stalled, severity: warning, many: "The results of %d pipelines wait, while input keeps coming",
		advice: "Check what writes that source, or apply the remedy above. Nothing is lost: the results follow when the wait ends."},
	{name: suspended, severity: warning, many: "%d pipelines have suspended tables",
		advice: "Each copy keeps its last state until its remedy is applied. A restart tries all of them again at once."},
	{name: losing, severity: warning, many: "%d pipelines have lost rows",
		advice: "Results lack these rows. Remove the cause; `millrace pipeline rewind` then reads again what the sources still have."},
	{name: clockAhead, severity: warning, many: "The time of %d pipelines is ahead of the clock",
		advice: "Check the clocks of its workers. Then wait, or set its time back."},
	{name: lagging, severity: warning, many: "%d pipelines are behind their input",
		advice: "Look for the busiest component in its graph. If it does not catch up, give it more cores or more workers."},
	{name: string(clusterapi.NodeChanging), severity: warning, link: nodesPage,
		advice: "This passes by itself. If it lasts, read the node's log messages."},
	{name: string(clusterapi.QuorumChanging), severity: warning, link: nodesPage,
		advice: "This passes by itself once all nodes are up."},
	{name: other, severity: warning, link: nodesPage, advice: "Run `millrace cluster info` for details."},
}

// rankOf returns the index of a kind, or that of other.
func rankOf(name string) int {
	if i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name }); i >= 0 {
		return i
	}
	return len(kinds) - 1
}
