// Package eventtime decides the watermarks of a pipeline's splits. It is a state machine: events and the time come in as
// arguments, and a watermark with its [Reason] comes out. It reads no clock, starts no goroutine and takes no lock.
// Package dataflow does those things, and sends the watermarks on.
//
// Event times and watermarks are microseconds since 1970. columnar.MinTime means "none yet", and columnar.MaxTime
// means "nothing more will come".
//
// A watermark usually trails the newest row by out_of_order. All else here is about splits that have no rows. Such a
// split must not hold every window open, but whatever it adds to its watermark makes delayed rows late (ADR 5).
//
//  1. A watermark never falls, and only this package raises it.
//  2. Rows move a watermark in the same way whatever the batches are.
//  3. Without rows, a watermark moves only for one of the reasons in reason.go. [Sources.EndRead] has the cases in
//     their order of precedence.
//  4. A split that continues from what [Split.Committed] has returned finds the same rows late.
//  5. A split waits only for lower watermarks, so waits form no cycle.
//
// # Ownership
//
// A [Split] belongs to the goroutine that reads it, and its methods need no lock. So the loop over a batch's event
// times takes none. [Sources] and [Writers] are shared by all splits of a shard, and the caller must hold one
// lock around each of their methods.
//
// # Files
//
//	split.go              one split: its settings, and how rows move its watermark
//	split_idle.go         when a split becomes idle, and what it follows then
//	split_upstream.go     a split whose topic another pipeline writes: watermark headers, a writer that stops
//	split_table.go        a split that a join reads as a table
//	split_max_ahead.go    rows from the future, and producers with fast clocks
//	split_closed.go       what remains of a file that is not open
//	sources.go            the splits of a shard, as they see each other
//	sources_idle.go       the watermark that idle splits follow
//	sources_clock.go      the clock that closes results while all splits are idle
//	sources_alignment.go  watermark alignment: when a split that is ahead must wait
//	sources_set.go        a sum over splits, and its history
//	upstream_writers.go   what the pipelines that write a topic have committed
//	reason.go, status.go  why a watermark has moved, and why it stands
//	summary.go            what shards tell each other
//	forecast.go           when a watermark that keeps pace with the clock reaches a time
//	time_index.go         what an epoch adds to a partition's index of event times
//
// # Terms
//
// A split is quiet once it has caught up, and idle once it has been quiet for event_time.idle. It is active while its
// own rows move its watermark. A source is silent while none of its splits is active. A group is the sources whose
// watermarks meet in one operator. The upstream pipeline, or writer, is a pipeline that writes a source's topic.
//
// # Tests
//
// The scripts in testdata have an event on each line, and the watermarks and reasons after it. They follow the tables of
// docs/internals/event-time.md. Package engine/internal/lifecycle tests whole pipelines against a model.
package eventtime
