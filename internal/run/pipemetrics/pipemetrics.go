// Package pipemetrics presents a pipeline's statistics to Prometheus.
package pipemetrics

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// statuses each have a series, so that none appears or vanishes when the status changes.
var statuses = []engine.Status{
	engine.StatusStarting, engine.StatusStandby, engine.StatusRestoring, engine.StatusRebuilding, engine.StatusRunning,
	engine.StatusPaused, engine.StatusRetrying, engine.StatusEnded, engine.StatusStopped, engine.StatusFailed,
}

// collector takes one snapshot of the statistics per scrape, and costs nothing in between.
//
//  1. Label values come from the pipeline file or the program, never from rows, so the series are bounded.
//  2. An unknown value is absent rather than zero: no lag must not be confused with no answer.
//  3. Only a pipeline whose file asks for several workers has the label shard. The file decides, and
//     not the layout, so that no series changes its labels during a run.
type collector struct {
	graph   *dsl.Graph
	worker  Worker
	byShard bool
}

// Worker is what a collector needs of an engine.Pipeline.
type Worker interface {
	Stats() engine.Stats
	ShardStats() map[int]engine.Stats
	Overview(context.Context) (engine.Overview, error)
}

// New returns a collector for a worker of the pipeline g.
func New(g *dsl.Graph, w Worker) prometheus.Collector { return collector{g, w, g.Options.Workers > 1} }

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range families {
		if c.byShard && !slices.Contains([]*family{status, epoch, suspended, tableSuspended, stalled, emptyTopic}, f) {
			ch <- f.shardDesc
		} else {
			ch <- f.desc
		}
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s, name := c.worker.Stats(), c.graph.Name
	for _, one := range statuses {
		current := 0.0
		if one == s.Status {
			current = 1
		}
		emitter{ch, []string{name, string(one)}, ""}.value(status, current)
	}
	emitter{ch, []string{name}, ""}.value(epoch, float64(s.Epoch))
	c.collectSuspended(ch, s.Suspended)
	shards := map[int]engine.Stats{0: s}
	if c.byShard {
		shards = c.worker.ShardStats()
	}
	if shards[0].Status == engine.StatusRunning { // one worker speaks for all
		c.collectStalls(ch, s)
	}
	if !c.byShard {
		c.collectShard(ch, "", s)
		return
	}
	for k, s := range shards {
		c.collectShard(ch, strconv.Itoa(k), s)
	}
}

func (c collector) collectSuspended(ch chan<- prometheus.Metric, tables []engine.SuspendedTable) {
	sent := map[string]bool{} // several nodes can suspend a table
	for _, t := range tables {
		if !sent[t.Table] {
			sent[t.Table] = true
			emitter{ch, []string{c.graph.Name, t.Table}, ""}.value(tableSuspended, 1)
		}
	}
	emitter{ch, []string{c.graph.Name}, ""}.value(suspended, float64(len(sent)))
}

// stuckCounter is the counter of a component whose code is stuck. It exists only from then on, so alerts use the sum.
const stuckCounter = "stuck_seconds"

func (c collector) collectShard(ch chan<- prometheus.Metric, shard string, s engine.Stats) {
	collectPipeline(emitter{ch, []string{c.graph.Name}, shard}, s)
	for i, n := range s.Nodes {
		collectNode(emitter{ch, []string{c.graph.Name, n.Kind.String(), n.Name}, shard}, c.graph.Nodes[i], n)
	}
	var stuck int64
	for _, counters := range s.Counters {
		stuck += counters[stuckCounter]
	}
	emitter{ch, []string{c.graph.Name}, shard}.value(stuckTime, float64(stuck))
	for node, counters := range s.Counters { // a sink can have the name of another node
		for name, v := range counters {
			emitter{ch, []string{c.graph.Name, node, name}, shard}.value(counted, float64(v))
		}
	}
}

func collectPipeline(e emitter, s engine.Stats) {
	e.value(aborts, float64(s.Aborts))
	e.value(committedRows, float64(s.RowsIn))
	e.histogram(epochDuration, s.EpochDurations)
	e.histogram(commitDuration, s.CommitDurations)
	e.timestamp(lastCommit, s.LastCommit)
	e.value(restoreLeft, float64(max(0, s.ToRestore-s.Restored)))
}

func collectNode(e emitter, node *dsl.Node, s engine.NodeStats) {
	e.value(rowsIn, float64(s.In))
	if s.Kind != dsl.Sink {
		e.value(rowsOut, float64(s.Out))
	}
	e.value(bytesIn, float64(s.BytesIn))
	e.value(bytesOut, float64(s.BytesOut))
	e.value(lateRows, float64(s.Late))
	e.value(failedRows, float64(s.Errors))
	if node.MaxAge > 0 {
		e.value(tooOldRows, float64(s.TooOld))
	}
	e.value(tasks, float64(s.Tasks))
	e.value(busy, s.Busy.Seconds())
	e.value(idle, s.Idle.Seconds())
	e.value(backpressured, s.Backpressured.Seconds())
	e.timestamp(watermark, s.Watermark)
	if !s.Watermark.IsZero() {
		e.value(watermarkLag, time.Since(s.Watermark).Seconds())
	}
	if s.Lag.Known {
		e.value(lagRows, float64(s.Lag.Rows))
		e.value(lagTime, s.Lag.Time.Seconds())
	}
	collectRemote(e, s.Remote)
	if s.Kind == dsl.Operator && node.Op.Key != nil {
		e.value(stateBytes, float64(s.StateBytes))
		e.value(stateKeys, float64(s.StateKeys))
		e.value(stateDiskBytes, float64(s.StateDiskBytes))
		e.value(stateKeysOnDisk, float64(s.StateKeysOnDisk))
		e.value(stateMisses, float64(s.StateMisses))
		e.value(stateEvictions, float64(s.StateEvictions))
		e.value(stateStalled, s.StateStalled.Seconds())
	}
}

func collectRemote(e emitter, r engine.Remote) {
	if !r.Reported {
		return
	}
	down := 0.0
	if r.Outage != "" {
		down = 1
	}
	e.value(outage, down)
	if r.BacklogBytes >= 0 {
		e.value(backlog, float64(r.BacklogBytes))
	}
	if r.RewrittenBytes > 0 {
		e.value(rewritten, float64(r.RewrittenBytes))
	}
	if r.SnapshotTotal > 0 {
		e.value(snapshotLeft, float64(r.SnapshotTotal-r.SnapshotRows))
	}
}

// emitter sends samples with the same label values.
type emitter struct {
	ch     chan<- prometheus.Metric
	labels []string
	shard  string // "" for no such label
}

func (e emitter) series(f *family) (*prometheus.Desc, []string) {
	if e.shard == "" {
		return f.desc, e.labels
	}
	return f.shardDesc, append(slices.Clip(e.labels), e.shard)
}

func (e emitter) value(f *family, v float64) {
	kind := prometheus.GaugeValue
	if f.kind == counter {
		kind = prometheus.CounterValue
	}
	desc, labels := e.series(f)
	e.ch <- prometheus.MustNewConstMetric(desc, kind, v, labels...)
}

// timestamp sends t in Unix seconds, unless it is zero.
func (e emitter) timestamp(f *family, t time.Time) {
	if !t.IsZero() {
		e.value(f, float64(t.UnixMicro())/1e6)
	}
}

func (e emitter) histogram(f *family, h engine.Histogram) {
	buckets := make(map[float64]uint64, len(h.Buckets))
	for _, b := range h.Buckets {
		buckets[b.UpTo.Seconds()] = b.Count
	}
	desc, labels := e.series(f)
	e.ch <- prometheus.MustNewConstHistogram(desc, h.Count, h.Sum.Seconds(), buckets, labels...)
}

// The kinds of metrics.
const (
	counter   = "counter"
	gauge     = "gauge"
	histogram = "histogram"
)

var (
	status         = ofPipeline(gauge, "status", "1 for the current status, 0 for the others: starting, standby, restoring, rebuilding, running, paused, retrying, ended, stopped, failed.", "status")
	epoch          = ofPipeline(gauge, "epoch", "Number of the last committed epoch.")
	aborts         = ofPipeline(counter, "aborts_total", "Times that the pipeline went back to its last commit, after a failure or to read new partitions or files.")
	committedRows  = ofPipeline(counter, "committed_rows_total", "Rows that sources read in committed epochs.")
	epochDuration  = ofPipeline(histogram, "epoch_duration_seconds", "Duration of committed epochs, including the commit.")
	commitDuration = ofPipeline(histogram, "commit_duration_seconds", "Duration of commits.")
	lastCommit     = ofPipeline(gauge, "last_commit_timestamp_seconds", "When this process last committed an epoch, in Unix seconds. An idle pipeline rarely commits.")
	restoreLeft    = ofPipeline(gauge, "restore_remaining_records", "About how many changelog records a restore has yet to read; 0 if none is running.")
	suspended      = ofPipeline(gauge, "suspended_tables", "Tables that the copy of a database has suspended.")
	tableSuspended = ofPipeline(gauge, "table_suspended", "1 for a suspended table; absent for the others.", "table")
	stalled        = ofPipeline(gauge, "stalled_seconds", "How long results have waited for a source while input kept coming; 0 unless they are stalled. Only the worker that runs shard 0 has it.", "node")
	emptyTopic     = ofPipeline(gauge, "empty_topic", "1 if a topic that the source names has never had a record, otherwise 0. Only the worker that runs shard 0 has it.", "node")

	rowsIn        = ofNode(counter, "rows_in_total", "Rows that the component received or read.")
	rowsOut       = ofNode(counter, "rows_out_total", "Rows that a source or operator emitted, without late and failed ones.")
	bytesIn       = ofNode(counter, "in_bytes_total", "Size of the component's input: encoded records for a topic source, otherwise an estimate.")
	bytesOut      = ofNode(counter, "out_bytes_total", "Size of the component's output: encoded records for a topic sink, otherwise an estimate.")
	lateRows      = ofNode(counter, "late_rows_total", "Rows that reached the component too far behind the watermark.")
	failedRows    = ofNode(counter, "failed_rows_total", "Rows that failed at the component, whatever on_error did with them.")
	tooOldRows    = ofNode(counter, "too_old_rows_total", "Rows that a sink with max_age has skipped.")
	counted       = ofPipeline(counter, "counted_total", "What an operator counts itself, under at most 64 names, the partial_deliveries of a sink, and the stuck_seconds of a program's code.", "node", "counter")
	stuckTime     = ofPipeline(counter, "stuck_seconds_total", "Time in calls of a program's code that have lasted over 30 s. counted_total has it by component.")
	tasks         = ofNode(gauge, "tasks", "Tasks that run the component.")
	busy          = ofNode(counter, "busy_seconds_total", "Time in the component's own work, summed over its tasks.")
	idle          = ofNode(counter, "idle_seconds_total", "Time waiting for input, summed over the component's tasks.")
	backpressured = ofNode(counter, "backpressured_seconds_total", "Time waiting for downstream components or a commit, summed over the component's tasks.")
	watermark     = ofNode(gauge, "watermark_timestamp_seconds", "The component's watermark, in Unix seconds.")
	watermarkLag  = ofNode(gauge, "watermark_lag_seconds", "How far the component's watermark is behind the clock.")
	lagRows       = ofNode(gauge, "lag_rows", "Records in a source's topic that the pipeline has not committed.")
	lagTime       = ofNode(gauge, "lag_seconds", "About how long the oldest uncommitted record of a source's topic has waited.")
	outage        = ofNode(gauge, "outage", "1 while the external system of a source or sink is unavailable, otherwise 0.")
	backlog       = ofNode(gauge, "backlog_bytes", "What waits in a sink's outbox or a source's intake, or what a source's server retains for it.")
	rewritten     = ofNode(counter, "rewritten_bytes_total", "The size of the files that an Iceberg mirror has copied in order to change or merge them; absent until it has.")
	snapshotLeft  = ofNode(gauge, "snapshot_remaining_rows", "About how many rows a source's snapshot has yet to read; absent if none is running.")
	stateBytes    = ofNode(gauge, "state_bytes", "Memory used by a keyed operator's state. It is a cache, so a sum near state_memory is normal.")
	stateKeys     = ofNode(gauge, "state_keys", "Keys in a keyed operator's state, counted once per window, with the values that it keeps beside them, as for count_distinct. An estimate if some are only on disk.")

	stateDiskBytes  = ofNode(gauge, "state_disk_bytes", "Size of the files that hold a keyed operator's state, including checkpoints of keys that are also in memory.")
	stateKeysOnDisk = ofNode(gauge, "state_keys_on_disk", "The part of state_keys that is not in memory; an estimate.")
	stateMisses     = ofNode(counter, "state_misses_total", "Keys and key ranges that a keyed operator looked for on disk, whether or not they were there.")
	stateEvictions  = ofNode(counter, "state_evictions_total", "Entries that a keyed operator evicted from memory.")
	stateStalled    = ofNode(counter, "state_stalled_seconds_total", "Time that a keyed operator spent evicting, including waits for the disk, summed over its tasks.")
)

// family is a metric, for all values of its labels.
type family struct {
	name, kind, help string
	labels           []string
	desc, shardDesc  *prometheus.Desc
}

// families lists all metrics, in the order of the manual.
var families []*family

func ofPipeline(kind, name, help string, labels ...string) *family {
	name, labels = "millrace_pipeline_"+name, append([]string{"pipeline"}, labels...)
	f := &family{name, kind, help, labels, prometheus.NewDesc(name, help, labels, nil), prometheus.NewDesc(name, help, append(slices.Clip(labels), "shard"), nil)}
	families = append(families, f)
	return f
}

// ofNode declares a metric per node. It needs the kind, since a sink can have an operator's name.
func ofNode(kind, name, help string) *family { return ofPipeline(kind, name, help, "kind", "node") }
