package committed

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// An epoch is recorded in two topics: the state changelog and <pipeline>.splits. The latter is
// compacted, has one partition, and holds JSON records written in the epoch's transaction:
//
//	epoch                   the last full record of an epoch; see Record
//	format…                 see FormatKey
//	mark//delta…            what has moved since; see epoch_record_delta.go
//	layout                  which shard has what, once the pipeline has been distributed; see shards.go
//	split/<source>/<split>  position and watermark of a split that has no group offset
//	mark/<source>/<split>/<key>  a connectors.Mark, as it is
//	mark///<key>            a side record; see epoch_side_records.go
//	sink/<name>             handle of a staged sink's last Prepare
//	missed/<operator>       the redrive.Misses of its last rebuild
//	stale/<kind>/<name>     the Verdict on a source or sink, or on an operator that has stopped a run
//
// Topic positions are the group's committed offsets, with epoch and watermark in their metadata.
// If they expire while the pipeline is stopped, the copies in the epoch record apply.

// splitsPartition returns the splits topic's only partition. The group member assigned to it runs the pipeline, and the
// metadata of the group's offset for it carries the epoch number.
func splitsPartition(p *plan.Plan) client.TopicPartition {
	return client.TopicPartition{Topic: p.SplitsTopic()}
}

// Record is what an epoch records: under the key "epoch", or as a delta.
type Record struct {
	// Format is the version of all records in the splits topic; see epoch_format.go. A shard's record has none.
	Format  int              `json:"format,omitempty"`
	Epoch   uint64           `json:"epoch"`
	Offsets map[string]int64 `json:"offsets,omitempty"` // "topic/partition"
	// AtMs is the Unix time of the commit. It is 0 if it is unknown, and then Reads is unknown too.
	AtMs int64 `json:"at_ms,omitempty"`
	// Reads holds the Reading of each source's topic.
	Reads map[string]Reading `json:"reads,omitempty"`
	// Outdates lists the topics of the RewoundOutputs. So a new reader finds the rewinds of its topics without reading
	// every pipeline's splits topic in full.
	Outdates []string `json:"outdates,omitempty"`
	// Terms holds the commits up to this one.
	Terms History `json:"terms,omitempty"`
	// Watermarks holds the watermark of each partition in Offsets that has a watermark, in microseconds.
	Watermarks map[string]int64 `json:"watermarks,omitempty"`
	// Highest holds the end of each partition's timeIndex.
	Highest map[string]indexEntry `json:"highest,omitempty"`
	// Origins holds where the pipeline has begun to read partitions, unless it was simply at offset 0 without a watermark.
	Origins map[string]Origin `json:"origins,omitempty"`
	// Compactions holds the gaps that the last rewind found in compacted partitions.
	Compactions map[string]Compaction `json:"compactions,omitempty"`
	// TopicIDs holds the hex IDs of the topics in Offsets and of the changelog, if any, by name.
	TopicIDs map[string]string `json:"topic_ids,omitempty"`
	Names    StableNames       `json:"names,omitempty"`
	// Emitted holds the earliest event time that each operator still accepts, by stable name; see operators.go.
	Emitted map[string]int64 `json:"written,omitempty"`
	// Ended holds the operators whose input has ended while other input goes on, by stable name.
	Ended map[string]bool `json:"ended,omitempty"`
	// FormerGrids holds the latest event time in each operator's windows of a former grid, by stable name; see
	// operators_former_grid.go.
	FormerGrids map[string]int64 `json:"former_grids,omitempty"`
	// UpstreamHashes holds the UpstreamHash that each state was built with, by stable name.
	UpstreamHashes map[string]string `json:"made,omitempty"`
	// Fingerprints describes what the readers of tables hold.
	Fingerprints *Fingerprints `json:"fingerprints,omitempty"`
	// Stale holds the verdicts on the nodes that are not what a fresh start would have made them.
	Stale Verdicts `json:"stale,omitempty"`
	// Lacking lists the stable names of the operators that must be rebuilt after a cut; see Abandoned.
	Lacking []string `json:"lacking,omitempty"`
	// Ledgers is set if a sink's ledger has entries.
	Ledgers bool `json:"ledgers,omitempty"`
	// LedgerShapes holds the hash of the first shape of each stream that has a ledger, by its sink's stable name; see LedgerSalt.
	LedgerShapes map[string]uint64 `json:"ledger_shapes,omitempty"`
	// Unfinished holds the operators that have steps left, by stable name.
	Unfinished map[string]Unfinished `json:"unfinished,omitempty"`
	// EndFlush is set if the end-of-input flush has steps left.
	EndFlush bool `json:"closing,omitempty"`
	// Temporary is set if the run writes no changelog, so that no other can continue from this epoch.
	Temporary bool `json:"temporary,omitempty"`
	// Outboxes holds the progress of each sink's outbox, by stable name.
	Outboxes map[string]Outbox `json:"outboxes,omitempty"`
	// UIDs holds the UID of each source that has asked for a UID, by stable name.
	UIDs map[string]UID `json:"uids,omitempty"`
	// Layouts holds a hash of each operator's state format, by stable name.
	Layouts   map[string]string `json:"layouts,omitempty"`
	Changelog Extent            `json:"changelog,omitzero"`
	// Records is the least number of split, mark and sink records that the topic holds.
	Records int `json:"records,omitempty"`
	// Intakes lists the stable names of the sources that have an intake.
	Intakes []string `json:"intakes,omitempty"`
	// UnusedTopics lists the outboxes and intakes of removed sinks and sources, and a changelog without operators. They are deleted with the pipeline.
	UnusedTopics []string `json:"unused_topics,omitempty"`
	// Dropped lists the stable names of unused state that the changelog may still have. No operator gets one of these
	// names.
	Dropped []string `json:"dropped,omitempty"`
	// Rewinds marks the records of the sinks' topics that rewinds have outdated.
	Rewinds outputs.Rewinds `json:"rewinds,omitempty"`
	// Refreshes marks, in the topic of each table, where the sink last began to write all of the table's rows.
	Refreshes outputs.Refreshes `json:"refreshes,omitempty"`
	// Reopened lists the topics that have yet to get the open windows of a table again, after a rewind or an edit of the
	// table's columns. A target that is not a topic is listed by its TargetID.
	Reopened []string `json:"reopened,omitempty"`
	// Totals counts the rows of all epochs up to this one. In a shard's record it counts only that shard's rows since the
	// layout began.
	Totals monitor.Totals `json:"totals,omitempty"`

	Rereads  redrive.Rereads `json:"rereads,omitzero"`
	Lockstep *Lockstep       `json:"lockstep,omitempty"`
}

// Position returns the recorded offset and watermark of a partition.
func (r *Record) Position(tp client.TopicPartition) (SplitState, bool) {
	at, ok := r.Offsets[tp.String()]
	s := SplitState{Known: true, Position: PositionOf(at), Watermark: columnar.MinTime}
	if w, ok := r.Watermarks[tp.String()]; ok {
		s.Watermark = w
	}
	return s, ok
}

// OffsetsIn yields the recorded offsets of the selected topics' partitions, in no order.
func (r *Record) OffsetsIn(topics topicname.Selection) iter.Seq2[client.TopicPartition, int64] {
	return func(yield func(client.TopicPartition, int64) bool) {
		for name, offset := range r.Offsets {
			topic, partition := topicname.CutPartition(name)
			if topics.Has(topic) && !yield(client.TopicPartition{Topic: topic, Partition: partition}, offset) {
				return
			}
		}
	}
}

type splitRecord struct {
	Epoch      uint64 `json:"epoch"`
	Position   []byte `json:"position"`
	Watermark  *int64 `json:"watermark,omitempty"` // microseconds; absent before the first row
	Superseded bool   `json:"superseded,omitempty"`
	Finished   uint64 `json:"finished,omitempty"`
}

type sinkRecord struct {
	Epoch  uint64 `json:"epoch"`
	Handle []byte `json:"handle"`
}

// EpochKey is the key of a Record.
const EpochKey = "epoch"

func splitRecordKey(k SplitKey) string { return "split/" + k.Source + "/" + escape(k.Split) }
func sinkRecordKey(name string) string { return "sink/" + name }

// escape encodes a split ID, such as a file path, so that it contains no key separator.
func escape(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }

func unescape(s string) (string, error) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	return string(b), err
}

// PositionOf encodes an offset as the position of a topic's split.
func PositionOf(offset int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(offset)) }

func topicOffset(position []byte) (int64, error) {
	if len(position) != 8 {
		return 0, fmt.Errorf("position %x is not a log offset", position)
	}
	return int64(binary.BigEndian.Uint64(position)), nil
}

// Recorded is the content of the splits topic, read to its end.
type Recorded struct {
	Epoch    Record
	hasDelta bool
	Layout   *layout.Layout // nil if the pipeline has never been distributed
	Splits   map[SplitKey]SplitState
	marks    splitMarks
	side     sideRecords
	sinks    map[string][]byte
	misses   map[string]redrive.Misses
	verdicts map[string]Verdict // by key
	setBack  []*dsl.Node        // the sources whose watermarks SetTimeBack has lowered

	// Migration is what a preview has raised in memory, without its Records. It is zero for the present format.
	Migration Migration

	// A recovery scan adds the remaining fields, which are not from the topic.
	tableTopics  map[string]string // see tableTopicIDs
	sourceTopics map[string]string // see sourceTopicIDs
	groupOffsets map[client.TopicPartition]client.Committed

	adopted        []string // source topics that the scan treats as new; see recovery_recreated_topics.go
	beforeAdoption *Record  // Epoch as it was committed; nil unless a topic is adopted or restored, or has left or returned

	// See topics_patterns.go.
	selected []string // the sorted topics that exist and that the sources read
	left     []string // the topics that have left since the last epoch

	// See recovery_restored_topics.go.
	restored      map[string]string // by restored topic: a description of the records that it lacks, or ""
	frozen        []string          // restored or deleted topics that the shards must not read until their next cut
	committedSide sideRecords       // nil if side is as it was committed
}

// NewRecorded returns the content of an empty topic.
func NewRecorded() *Recorded {
	return &Recorded{
		Splits: map[SplitKey]SplitState{}, marks: splitMarks{}, sinks: map[string][]byte{}, misses: map[string]redrive.Misses{},
		verdicts: map[string]Verdict{}, side: sideRecords{},
	}
}

// Apply applies one record of the splits topic. It ignores tombstones, which scanSplits has applied.
func (l *Recorded) Apply(_ int32, key, value []byte) error {
	kind, rest, _ := strings.Cut(string(key), "/")
	if value == nil {
		return nil
	}
	if string(key) == DeltaKey {
		l.hasDelta = true
		return l.Epoch.ApplyDelta(value)
	}
	var err error
	switch kind {
	case EpochKey:
		l.Epoch = Record{} // or the fields that this record omits would keep older values
		err = json.Unmarshal(value, &l.Epoch)
	case FormatKey:
	case LayoutKey:
		l.Layout = new(layout.Layout)
		err = json.Unmarshal(value, l.Layout)
	case "split":
		err = l.applySplit(rest, value)
	case markKind:
		err = l.applyMark(rest, value)
	case "sink":
		var r sinkRecord
		if err = json.Unmarshal(value, &r); err == nil {
			l.sinks[rest] = r.Handle
		}
	case verdictKind:
		var v Verdict
		err = json.Unmarshal(value, &v)
		l.verdicts[string(key)] = v
	case missesKind:
		var m redrive.Misses
		err = json.Unmarshal(value, &m)
		l.misses[rest] = m
	default:
		err = fmt.Errorf("unknown kind")
	}
	if err != nil {
		return fmt.Errorf("record %q of the splits topic: %w", key, err)
	}
	return nil
}

func (l *Recorded) applySplit(rest string, value []byte) error {
	source, id, _ := strings.Cut(rest, "/")
	split, err := unescape(id)
	if err != nil {
		return err
	}
	var r splitRecord
	if err := json.Unmarshal(value, &r); err != nil {
		return err
	}
	s := SplitState{Known: true, Position: r.Position, Watermark: columnar.MinTime, Superseded: r.Superseded, Finished: r.Finished, epoch: r.Epoch}
	if r.Watermark != nil {
		s.Watermark = *r.Watermark
	}
	l.Splits[SplitKey{source, split}] = s
	return nil
}

// Position is like Positions.At, but split.Source is the source's stable name. Unlike the entry in l.Splits, the
// result's watermark is raised to the watermark of plan.AllSplits.
func (l *Recorded) Position(split SplitKey) SplitState {
	return l.Splits[split].boundBy(l.Splits[SplitKey{split.Source, plan.AllSplits}])
}

// knows reports whether an epoch has committed a partition, with or without an offset.
func (l *Recorded) knows(tp client.TopicPartition) bool {
	_, known := l.Epoch.Offsets[tp.String()]
	for k := range l.Splits {
		known = known || k.Split == tp.String()
	}
	return known
}
