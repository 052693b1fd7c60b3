// Package committed defines what an epoch records in the log, and reads it back. An epoch is one transaction of a
// pipeline, like a checkpoint in Flink.
//
// A worker must be able to continue a pipeline from the log alone. Meanwhile the pipeline file may have been edited, and
// topics may have lost records or been recreated. So each epoch records more than
// positions and watermarks: stable names, topic IDs, and fingerprints of the pipeline that built the state. This
// package finds what differs. Package upgrade decides what to do about an edit, and package commit ends the transaction.
//
// A take-over calls [Log.RecoveryScan], [Epoch.Load] and [Epoch.ResumeAt]. For each commit, [Epoch.Next] returns an
// [Outcome], which writes the records. [Epoch.Advance] applies the Outcome once the log has committed it. A method that
// "makes the next epoch record" something changes only the Epoch in memory.
//
// The records are a stored format; see docs/internals/state.md. So JSON names and the text that goes into a hash change
// only with [Format], and with a step in package migrate. This package knows no other format.
//
// # Goroutines
//
// No goroutine of this package outlasts a call. The shard's coordinator owns the Epoch and its Outcome; other goroutines
// may only read Epoch.Number. A [Log] holds no position, and several goroutines use it. A [Follower] belongs to one
// goroutine at a time.
//
// # Files
//
//	epoch*.go        Epoch and Outcome; the records of the splits topic; history, deltas, side records
//	log*.go          Log: creating and reading the pipeline's topics; following another worker's epochs
//	recovery_*.go    what a take-over finds: moved offsets, lost records, recreated and restored topics
//	state_switch*.go Switch: replacing the state of operators
//	shards*.go       the records of several shards, merging them at a cut, and ending a broken layout
//
// Each part of an [Epoch] has a type, whose comment gives its design:
//
//	names*.go        Names: the stable names of nodes, targets and intakes
//	fingerprint*.go  Fingerprinter: hashes that show which state and which sinks an edit affects
//	verdicts*.go     VerdictRecords: the nodes that are stale or broken
//	topics*.go       Topics: topic IDs, and the topics that patterns match
//	positions*.go    Positions: each split's position, watermark, marks, origin and index of event times
//	operators*.go    OperatorProgress: what each operator has emitted, and which steps it has left
//	provenance*.go   Provenances: which inputs each node has had, and which rows it lacks
//	sink*.go         SinkRecords: handles, outboxes, refreshes and ledgers; checks of the sinks' topics
//	rewind*.go       Rewinds: the points to which a pipeline can return, outdated records, and holes from compaction
//
// # Terms
//
// The splits topic, <pipeline>.splits, holds the epochs' records; epoch_record.go lists its keys. A side record is a
// record of that topic which is written only when it changes. A split is a unit of a source's input, such as a
// partition or a file. A take-over fences a shard's last worker and continues from its last commit. A preview reads the
// same records while another worker may be running, and changes nothing.
//
// A stable name is the name under which a node's state is stored; it survives renames, and variables that hold one are
// called as. A backfill computes state again, for a rebuild or a rewind. A refresh writes a whole table to its sink's
// target again. A verdict records that a node differs from what a fresh start would have built.
//
// A layout assigns partitions to shards. Shards send each other rows through the exchange topic, and a hop is one edge
// of the graph that passes through that topic. A cut is an epoch after which no row is between shards.
//
// # Tests
//
// The tests here commit epochs to a topic in memory, and check the invariants of the parts. What needs a log or a
// running pipeline is tested in package engine: see recoveryscan_test.go, recreated_test.go, losses_test.go,
// state_replacement_test.go, shards_test.go, outbox_test.go and rewind*_test.go there. Package engine/internal/lifecycle tests
// random histories of edits and failures against a model.
package committed
