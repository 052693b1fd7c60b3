package engine

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/log/client"
)

// What an Observer reports.
type (
	// Overview is a pipeline as the log knows it: its workers, its shards, and whom the others wait for.
	Overview = overview.Overview
	// ShardOverview is one shard of an Overview.
	ShardOverview = overview.Shard
	// WorkerOverview is one worker of an Overview.
	WorkerOverview = overview.Worker
	// LastError is the last error that has ended a run, kept one from starting, or made one retry.
	LastError = overview.LastError
)

// ErrUnknownPipeline means that no pipeline of a name has run on the cluster.
var ErrUnknownPipeline = overview.ErrUnknownPipeline

// Observer describes a pipeline from its group and its internal topics, wherever it runs and also after it
// has stopped. It is safe for concurrent use, and needs no closing.
type Observer struct{ inner *overview.Observer }

// Observe returns an observer of the pipeline with a name.
func Observe(pipeline string) *Observer { return &Observer{overview.New(pipeline, nil)} }

// Observe returns an observer of this worker's pipeline. Its Overview.Stats has the graph's edges, and
// counts this worker's shards as Stats does. It is nil unless the pipeline is distributed.
func (p *Pipeline) Observe() *Observer {
	return &Observer{overview.New(p.options.Graph.Name, p.shard.Progress)}
}

// Overview describes the pipeline as it is now. Later calls read only what is new, and their counters do
// not fall when a shard moves.
//
// It needs describe on the pipeline's group and its source topics. Without read on the topic NAME.pipeline-status
// it tells only running from stopped, and has a Warning. The shards of a distributed pipeline over workers
// also need read on the topics NAME.splits and NAME.shards.
func (o *Observer) Overview(ctx context.Context, cluster client.Cluster) (Overview, error) {
	return o.inner.Overview(ctx, client.New(cluster, client.Options{}))
}

// Version returns what an Overview has as the version of workers that run a graph.
func Version(g *dsl.Graph) string { return committed.Version(plan.New(g)) }

// Worker returns this worker's name, as an Overview has it.
func (p *Pipeline) Worker() string { return p.options.Worker }

// ShardStats returns the parts of Stats by shard, without Epoch. It has shard 0 and every shard that this
// worker has run. One that it does not run now is on standby, and has only its counters.
func (p *Pipeline) ShardStats() map[int]Stats { return p.shard.Progress.Snapshots() }
