// Package engine runs pipelines with exactly-once semantics over a Kafka-compatible log. It
// divides a graph into tasks, moves batches between them, and commits each epoch's output, state
// changes and input positions in one transaction.
//
// # Running a pipeline
//
// [Open] returns a [Pipeline], which is one worker. [Pipeline.Run] joins the pipeline's consumer group, and runs the
// shards that the group assigns to the worker. A shard is the graph over a share of the input and the keys. A worker
// without a shard stands by, and keeps a copy of the state current so that it can take over quickly. Other goroutines
// can call [Pipeline.Stats], [Pipeline.Get] and [Pipeline.Scan] during the run.
//
// [Check] tests the setup of sources and sinks, and [PlanState] reports what a changed pipeline would do with its state.
//
// # Managing a pipeline
//
// [ListPipelines], [Observe], [Pause], [Resume], [Hold], [Rewind], [PlanErrorReplay] and [PlanDeletion] work through
// the log, so they can be called from any process, wherever the workers run.
//
// # Running a graph without a worker
//
// [Once] runs a graph as a query, and leaves nothing behind. A [Trial] runs a graph deterministically in memory, for tests.
package engine

// The rest of this file is for readers of the source. This package runs a worker; engine/internal/shard runs its epochs.
//
//	api.go        aliases of the types that internal packages define
//	pipeline*.go  Options, Open and Run; checks of connectors and of topics; reads by key
//	graph*.go     choosing the variant of a graph that fits what earlier runs have committed
//	worker*.go    the worker's time in the group, and the runner that takes over and runs one shard
//	status*.go    reports in the status topic, and the overview that is built from them
//	admin_*.go    pausing, deleting, and replaying dead letters
//	rewind*.go    rewinds, and their effect on pipelines downstream
//	once.go       queries
//	trial.go      the tests of a pipeline
//
// Run runs shard 0. groupMembership starts and waits for the other goroutines of the worker: one for each further shard,
// one that follows the group's assignments, one that follows the layout, and the standby that follows the changelog.
//
// The tests here run whole pipelines, so they also cover the packages in engine/internal. Package
// engine/internal/lifecycle compares pipelines with a model.
