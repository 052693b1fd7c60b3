// Package shard runs a dataflow exactly once. It fences other workers, cuts the input into epochs, commits
// each epoch as one transaction, and decides what follows a failure.
//
// A worker can crash, freeze or be replaced at any moment. So an epoch's output, state changes, positions and watermarks
// commit together, and every recovery starts from the last commit. [Shard] lists the invariants.
//
// Package engine drives a shard in a loop. It takes the shard over ([Shard.Fence], [Shard.Resume], [Shard.Restore]) and
// calls [Shard.Run]. If Run fails, [Shard.AfterCut] or [Shard.AfterFailure] prepares the next attempt.
//
// # Goroutines
//
// The goroutine that calls a Shard's methods is the coordinator, and owns the Shard's fields. Package dataflow starts
// the tasks, which write to the open transaction. They pause at each barrier, and only then does the coordinator touch
// their state and commit. Package outbox starts the deliveries to remote sinks. Connectors reach the coordinator
// through package ownership and type doubts, which have locks. This package starts only helpers: they delete exchange
// records, initialize transactional IDs, or cancel a context at a stop.
//
// # Files
//
//	shard*.go       the Shard, how it builds an execution, its right to commit, and the request to stop
//	takeover*.go    the stages of a take-over: ACLs, topics, fencing, loading the last epoch, the connectors' leadership
//	epoch*.go       the coordinator's loop, when an epoch ends, fetch rounds, rests, steps, pauses, and the end-of-input flush
//	commit*.go      whether an epoch commits, what takes part in the commit, and rewind points
//	source_*.go     splits that are new, have ended or are gone
//	sink_*.go       waiting for remote sinks, correcting provisional rows, writing without tasks
//	layout*.go      several shards: making a layout, committing in lockstep, reaching a cut
//	failure_*.go    the action after an error, connectors' verdicts, reprocessing dead letters
//	standalone_*.go shards outside a worker: backfills, queries, trials and commands
//
// # Terms
//
// An execution is one set of running tasks; an abort, a cut or a new split replaces it. A take-over fences the shard's
// last worker, and continues from the last commit. The shard is then owned, until it cannot be sure that no other worker
// has committed. Results that are too many for one transaction are emitted over several epochs, called steps.
//
// A layout assigns input and state partitions to shards, and is distributed if it has several shards. Shards drain by
// reading no more input, until they reach a cut: a point at which no row is between them. A layout changes only there.
//
// The end-of-input flush emits the open windows of bounded input. Its rows are provisional, and a sink's ledger records
// them for the next run. An outbox is a topic in which rows wait for delivery to a remote sink.
//
// # Tests
//
// This package tests only the choice of the action after a failure, and the request to stop. Package engine tests shards
// through whole pipelines, for example in commit_test.go, coordinator_test.go, steps_test.go, endofinput_test.go,
// shards_test.go, lockstep_test.go and outbox_test.go. Package engine/internal/lifecycle compares pipelines with a model
// across crashes and restarts.
package shard
