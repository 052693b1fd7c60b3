package pipemetrics

import "github.com/prometheus/client_golang/prometheus"

// The kinds of metrics.
const (
	counter   = "counter"
	gauge     = "gauge"
	histogram = "histogram"
)

var (
	status         = ofPipeline(gauge, "status", "1 for the current status, 0 for the others: starting, standby, restoring, rebuilding, running, retrying, ended, stopped, failed.", "status")
	epoch          = ofPipeline(gauge, "epoch", "Number of the last committed epoch.")
	aborts         = ofPipeline(counter, "aborts_total", "Times that the pipeline went back to its last commit, after a failure or to read new partitions or files.")
	committedRows  = ofPipeline(counter, "committed_rows_total", "Rows that sources read in committed epochs.")
	epochDuration  = ofPipeline(histogram, "epoch_duration_seconds", "Duration of committed epochs, including the commit.")
	commitDuration = ofPipeline(histogram, "commit_duration_seconds", "Duration of commits.")
	lastCommit     = ofPipeline(gauge, "last_commit_timestamp_seconds", "When this process last committed an epoch, in Unix seconds. An idle pipeline rarely commits.")

	rowsIn        = ofNode(counter, "rows_in_total", "Rows that the node received or read.")
	rowsOut       = ofNode(counter, "rows_out_total", "Rows that a source or operator emitted, without late and failed ones.")
	bytesIn       = ofNode(counter, "in_bytes_total", "Size of the node's input: encoded records for a topic source, otherwise an estimate.")
	bytesOut      = ofNode(counter, "out_bytes_total", "Size of the node's output: encoded records for a topic sink, otherwise an estimate.")
	lateRows      = ofNode(counter, "late_rows_total", "Rows that reached the node too far behind the watermark.")
	failedRows    = ofNode(counter, "failed_rows_total", "Rows that failed at the node, whatever on_error did with them.")
	tasks         = ofNode(gauge, "tasks", "Tasks that run the node.")
	busy          = ofNode(counter, "busy_seconds_total", "Time in the node's own work, summed over its tasks.")
	idle          = ofNode(counter, "idle_seconds_total", "Time waiting for input, summed over the node's tasks.")
	backpressured = ofNode(counter, "backpressured_seconds_total", "Time waiting for downstream nodes or a commit, summed over the node's tasks.")
	watermark     = ofNode(gauge, "watermark_timestamp_seconds", "The node's watermark, in Unix seconds.")
	watermarkLag  = ofNode(gauge, "watermark_lag_seconds", "How far the node's watermark is behind the clock.")
	lagRows       = ofNode(gauge, "lag_rows", "Records in a source's topic that the pipeline has not committed.")
	lagTime       = ofNode(gauge, "lag_seconds", "About how long the oldest uncommitted record of a source's topic has waited.")
	stateBytes    = ofNode(gauge, "state_bytes", "Memory used by a keyed operator's state.")
	stateKeys     = ofNode(gauge, "state_keys", "Keys in a keyed operator's state, counted once per window.")
)

// family is a metric, for all values of its labels.
type family struct {
	name, kind, help string
	labels           []string
	desc             *prometheus.Desc
}

// families lists all metrics, in the order of the manual.
var families []*family

func ofPipeline(kind, name, help string, labels ...string) *family {
	name, labels = "millrace_pipeline_"+name, append([]string{"pipeline"}, labels...)
	f := &family{name, kind, help, labels, prometheus.NewDesc(name, help, labels, nil)}
	families = append(families, f)
	return f
}

// ofNode declares a metric per node. It needs the kind, since a sink can have an operator's name.
func ofNode(kind, name, help string) *family { return ofPipeline(kind, name, help, "kind", "node") }
