package committed

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// SinkRecords holds what the epochs record about the sinks.
//
// A sink's target is outside the epoch's transaction, or outlives the state that has filled it. After a crash, neither the
// target nor the state shows what is left to write. So each epoch records that: a handle to finish, an outbox to deliver,
// a table to write again, or a ledger of rows that the sink has already.
//
//  1. Handles, outboxes and watermarks advance only with a commit; see sinkCommit.
//  2. The log knows a handle by its sink's stable name. The handle of a removed sink is not loaded, but its outbox is,
//     since rows may wait there.
//  3. Outboxes, Watermarks, Refreshes and Reopened are replaced, never changed. So a caller can keep the old value, to
//     undo a change or to pass it to another goroutine.
//  4. While ledgers are in use, each stream keeps the first shape that was recorded for it; see LedgerSalt.
type SinkRecords struct {
	plan   *plan.Plan
	names  *Names
	number *atomic.Uint64
	side   *sideStore

	sinkCommit
	Refreshes outputs.Refreshes // where each table's sink last began to write all rows to its topic
	Reopened  []string          // the topics, or TargetIDs, that have yet to get the open windows of a table again

	HasLedgers   bool              // an end-of-input flush has left a sink ahead of the state; see package ledger
	ledgerShapes map[string]uint64 // the first shapeOf each stream that has a ledger, by its sink's stable name
}

// sinkCommit is the part of SinkRecords that an Outcome copies, and that its commit replaces.
type sinkCommit struct {
	Handles    map[string][]byte              // the latest handle of every staged sink, by node name
	Outboxes   map[string]Outbox              // by stable name
	Watermarks map[sinkwatermark.Target]int64 // stored as a part of the commit ID
}

func (sr *SinkRecords) load(log *Recorded) {
	sr.Handles = map[string][]byte{}
	sinks := sr.names.Owners(dsl.Sink)
	for as, handle := range log.sinks {
		if node, ok := sinks[as]; ok {
			sr.Handles[node] = handle
		}
	}
	sr.Outboxes = log.Epoch.Outboxes
	sr.Refreshes = log.Epoch.Refreshes
	sr.Reopened = log.Epoch.Reopened
	sr.loadLedgers(log)
}

// begin returns the copy that the next epoch changes.
func (sr *SinkRecords) begin() sinkCommit {
	return sinkCommit{maps.Clone(sr.Handles), sr.Outboxes, sr.Watermarks}
}

// Reopen makes the next epoch record that a target must get the open windows of its table again.
func (sr *SinkRecords) Reopen(target string) { sr.Reopened = append(slices.Clip(sr.Reopened), target) }

// resetWatermarks lowers the committed watermark of every target to MinTime.
func (sr *SinkRecords) resetWatermarks() {
	lowered := map[sinkwatermark.Target]int64{}
	for target := range sr.Watermarks {
		lowered[target] = columnar.MinTime
	}
	sr.Watermarks = lowered
}

// earlierOutputsKey names the side record that lists the sinks' topics which had records before the pipeline's first
// epoch.
const earlierOutputsKey = "earlier-outputs"

// RecordEarlierOutputs makes the first epoch record which of the sinks' topics already have records. ends holds the end
// offsets of each topic.
func (sr *SinkRecords) RecordEarlierOutputs(ends map[string][]int64) {
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(ends)) {
		if slices.ContainsFunc(ends[topic], func(end int64) bool { return end > 0 }) {
			topics = append(topics, topic)
		}
	}
	if topics != nil {
		sr.side.set(earlierOutputsKey, topics)
	}
}

// EarlierOutputs returns the topics of RecordEarlierOutputs. Their first records can come from a deleted pipeline
// with the same name, and so with the same producer IDs.
func (sr *SinkRecords) EarlierOutputs() (topics []string) {
	sr.side.read(earlierOutputsKey, &topics)
	return topics
}
