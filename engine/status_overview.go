package engine

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// What an Observer reports.
type (
	// Overview is a pipeline as the log knows it: its workers, its shards, and which shard the others are waiting for.
	Overview = overview.Overview
	// ShardOverview is one shard of an Overview.
	ShardOverview = overview.Shard
	// WorkerOverview is one worker of an Overview.
	WorkerOverview = overview.Worker
	// EmptyTopic is a topic that a source names, and that has never had a record.
	EmptyTopic = overview.EmptyTopic
	// LastError is the last error that has ended a run, kept a run from starting, or caused a retry.
	LastError = overview.LastError
)

// ErrUnknownPipeline means that no pipeline of a name has run on the cluster.
var ErrUnknownPipeline = overview.ErrUnknownPipeline

// Observer describes a pipeline from its group and its internal topics, wherever it runs and also after it
// has stopped. It is safe for concurrent use, and needs no closing.
type Observer struct{ inner *overview.Observer }

// Observe returns an observer of the pipeline with a name.
func Observe(pipeline string) *Observer { return &Observer{overview.New(pipeline, nil)} }

// Observe returns an observer of this worker's pipeline. Its Overview.Stats has the graph's edges, and counts this
// worker's shards as Stats does. Overview.Stats is nil unless the pipeline is distributed.
func (p *Pipeline) Observe() *Observer {
	return &Observer{overview.New(p.options.Graph.Name, p.shard.Progress)}
}

// Overview describes the pipeline as it is now. Later calls read only what is new.
//
// It needs the ACL describe on the pipeline's group and its source topics. Without read on the topic
// NAME.pipeline-status, it can only distinguish running from stopped, and the Overview has a Warning. To show the
// shards of a distributed pipeline, and the Totals of the very last commit, it also needs read on the topics NAME.splits and NAME.shards.
func (o *Observer) Overview(ctx context.Context, cluster client.Cluster) (Overview, error) {
	return o.inner.Overview(ctx, client.New(cluster, client.Options{}))
}

// Overview describes the whole pipeline with this worker's rights, as the observer of Observe does.
func (p *Pipeline) Overview(ctx context.Context) (Overview, error) {
	if p.observer.Load() == nil {
		p.observer.CompareAndSwap(nil, p.Observe())
	}
	return p.observer.Load().Overview(ctx, p.options.Cluster)
}

// CausePattern returns the Cause.Pattern under which a failed row with this error counts.
func CausePattern(cause string) string { return monitor.CausePattern(cause) }

// Version returns the version that an Overview shows for workers that run the graph.
func Version(g *dsl.Graph) string { return committed.Version(plan.New(g)) }

// Worker returns this worker's name, as an Overview has it.
func (p *Pipeline) Worker() string { return p.options.Worker }

// ShardStats returns Stats for each shard, without Epoch. It includes shard 0 and every shard that this worker has run.
// A shard that the worker is not running now is on standby, and has only its counters.
func (p *Pipeline) ShardStats() map[int]Stats { return p.shard.Progress.Snapshots() }
