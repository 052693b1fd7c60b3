// Package dataflow runs a plan: a task for each split and for each part of a keyed operator, with aligned barriers
// between the epochs, as in Flink. It is given its splits, state and writer, commits nothing, and knows no Kafka.
//
// An epoch is one transaction of positions, state changes and output. Nothing rolls back piecemeal: after a
// failure the caller discards the [Execution], and builds another from the last commit. Begin with execution.go,
// source.go and task.go.
//
// # Goroutines
//
//   - The coordinator is the caller. It injects barriers, commits, and calls [Epoch.Announce].
//   - Each readLoop owns a reader, its splits' watermarks and their chains. It reads ahead during a commit, while a gate
//     holds back its output.
//   - Each task owns an operator, some state partitions and a chain. It is paused from its barrier until the commit.
//   - An upstreamPoller asks the log for the watermarks that upstream pipelines have committed.
//   - In a distributed pipeline, a receiver reads what the shards have sent.
//
// # Files
//
// A file's name is its subject, followed by one of the topics below.
//
//	execution*  building, running and stopping; the watchdog for users' code; trials on supplied rows
//	epoch*      barriers and reports; limits on input by memory and pace; urgency; lulls; whole database transactions; inquiries
//	source*     the read loop; changefeeds; many files in a shared task; pausing; tables' ends; assigning event times (source_time*)
//	chain*      stateless operators; combiners; calls of services; table changes; joins by commit
//	task*       keyed operators; steps; lookups and joins; now() (task_clock*); queries, scans, sweeps, forgetting windows
//	watermark*  events for package eventtime; idle timers and requests; floors; bounds; late rows; the status
//	failure*    poison rows; on_error and the error port; sinks' rejections; redriving dead letters
//	sink*       writing streams and tables; max_age; watermark headers; forwarding; side chains; the topic of late rows
//	shard*      the link between shards; inlets; idle epochs; refitting an older version's rows
//
// Package eventtime decides all watermarks of splits. Its files have the rules for these mechanisms:
//
//	mechanism                  here                        in eventtime
//	rows move a watermark      source_time.go              split.go
//	idle splits                watermark.go                split_idle.go, sources_idle.go
//	results of silent sources  watermark_idle_requests.go  sources_clock.go
//	alignment, max_skew        watermark_shared.go         sources_alignment.go
//	upstream pipelines         watermark_upstream.go       split_upstream.go, upstream_writers.go
//	joined tables              task_join_table.go          split_table.go
//	max_ahead, fast clocks     source_time_max_ahead.go    split_max_ahead.go
//	files that are not open    source_shared_task*.go      split_closed.go
//	why rows are late          watermark_late_rows*.go     reason.go
//	why results wait           watermark_status.go         status.go
//	other shards' splits       shard_link.go               summary.go
//	the index of event times   source_time_index.go        time_index.go
//
// # Terms
//
//   - A split is a partition or a file. It is loaded once it has delivered all that it held when the execution began,
//     and released once it has sent the watermark MaxTime. Package eventtime defines quiet, idle and silent.
//   - A fragment is the graph from a source or keyed operator to the next exchanges and sinks. A chain is a running
//     fragment. A hop leads from a fragment to a keyed operator, or to a sink in another shard.
//   - A shard is one worker's part of a distributed pipeline. A layout is one division into shards.
//   - A step is one epoch's part of an operator's work that is too large for one epoch.
//   - An inquiry asks the sources of lookups' tables where they end.
//   - An operator's floor is the event time up to which its results are committed.
//   - The end-of-input flush emits the open windows of bounded input as provisional results. A sink's ledger remembers them.
//   - A backfill builds new state from input that the pipeline has already committed.
//   - An outbox holds committed rows until a sink's target takes them. An intake holds rows that were pushed to a source.
//
// # Tests
//
// The tests here cover single types. Most tests run whole pipelines in package engine, such as eventtime_test.go,
// silence_test.go, steps_test.go, loading_test.go, manyfiles_test.go, errorport_test.go, clockfilter_test.go and
// shards_test.go. Package engine/internal/lifecycle checks random pipelines against a model.
package dataflow
