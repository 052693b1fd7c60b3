package committed

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// refreshEvery is how often unchanged offsets are recommitted: by default they expire in a week.
const refreshEvery = time.Hour

// NeedsCommit reports whether an epoch must commit even if it has changed nothing.
func (c *Epoch) NeedsCommit() bool {
	return c.mustCommit || len(c.side.changed)+len(c.Positions.forgotten) > 0 || len(c.Topics.splits) > 0 && time.Since(c.Positions.renewed) >= refreshEvery
}

// Writer appends to the transaction of the open epoch.
type Writer interface {
	Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...client.Header) error
	// EndOffset returns a partition's end offset after the commit, assuming a flush and no other writer.
	EndOffset(tp client.TopicPartition) int64
}

// write adds a record to the splits topic.
func (c *Epoch) write(w Writer, key string, v any) error {
	return writeTo(w, splitsPartition(c.plan), key, v)
}

func writeTo(w Writer, tp client.TopicPartition, key string, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.Append(tp.Topic, tp.Partition, time.Now().UnixMilli(), []byte(key), value)
}

// Outcome writes the records of the next epoch, and holds what they change if the epoch commits. Its methods must be
// called in the order in which they appear in this file, and AddSteps before AddEpoch.
type Outcome struct {
	Epoch    uint64
	CommitID string
	Totals   monitor.Totals
	Sinks    sinkCommit

	last      *Epoch
	w         Writer
	began     time.Time
	history   History
	deltas    deltas
	changelog Extent
	positions positionChanges
	operators operatorCommit
	offsets   map[client.TopicPartition]client.Committed

	verdicts     map[string]Verdict // the verdicts that change
	side         sideRecords        // the side records that change
	indexUpdates map[SplitKey]*eventtime.IndexUpdate
	lockstep     *Lockstep
	layout       *layout.Layout // nil unless the epoch commits a new layout
}

// Next begins the commit of the epoch after c. attempt identifies the worker's take-over.
func (c *Epoch) Next(w Writer, attempt uint64) *Outcome {
	number := c.Number.Load() + 1
	return &Outcome{
		Epoch: number, CommitID: offsetmeta.CommitID(number, attempt), Totals: c.Totals, Sinks: c.Sinks.begin(),
		last: c, w: w, began: time.Now(), history: c.History().with(commitOf(attempt, number), c.shardCount()),
		deltas: c.deltas.written, positions: c.Positions.begin(), operators: c.Operators.operatorCommit,
		offsets: map[client.TopicPartition]client.Committed{}, side: sideRecords{}, indexUpdates: map[SplitKey]*eventtime.IndexUpdate{},
	}
}

// AddSink records the handle that a staged sink has prepared.
func (o *Outcome) AddSink(sink *dsl.Node, handle []byte) error {
	o.Sinks.Handles[sink.Name] = handle
	return o.last.write(o.w, sinkRecordKey(o.last.Names.Of(sink)), sinkRecord{o.Epoch, handle})
}

// AddSplit records how far a split has been read.
func (o *Outcome) AddSplit(source *dsl.Node, split string, now SplitState) error {
	position, watermark := now.Position, now.Watermark
	key := SplitKey{source.Name, split}
	was := o.last.Positions.At(source, split)
	if o.began.Sub(o.last.Positions.renewed) >= refreshEvery {
		o.positions.renewed = o.began
	} else if was.Known && bytes.Equal(was.Position, position) && was.Watermark == watermark && was.Superseded == now.Superseded && was.Finished == now.Finished {
		return nil
	}
	now.epoch = o.Epoch
	o.positions.moved[key] = now
	// A partition that has no offset yet gets a split record, which marks it as known.
	if tp, isTopic := o.last.Topics.splits[key]; isTopic && position != nil {
		at, err := topicOffset(position)
		o.offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: sinkwatermark.WithHold(offsetmeta.Format(o.Epoch, watermark), now.Hold)}
		return err
	}
	r := splitRecord{Epoch: o.Epoch, Position: position, Superseded: now.Superseded, Finished: now.Finished}
	if watermark != columnar.MinTime && watermark != columnar.MaxTime { // a split that has ended can grow again
		r.Watermark = &watermark
	}
	return o.last.write(o.w, splitRecordKey(SplitKey{o.last.Names.Of(source), split}), r)
}

// AddEpoch writes the epoch's own record. watermarks holds, for each keyed operator, the watermark up to which it has
// emitted all results.
func (o *Outcome) AddEpoch(watermarks map[*dsl.Node]int64) error {
	c := o.last
	if c.switchRecord != nil {
		c.switchRecord.Epoch, c.switchRecord.Terms = o.Epoch, o.history
		return o.writeRecord(c.switchRecord)
	}
	if err := o.addVerdicts(); err != nil {
		return err
	}
	if err := o.forgetSplits(); err != nil {
		return err
	}
	o.operators.emitted, o.operators.ended = c.Operators.emittedAfter(watermarks), c.Operators.endedAfter(watermarks)
	r := &Record{
		Format: Format, Epoch: o.Epoch, AtMs: o.began.UnixMilli(), Terms: o.history, Temporary: c.plan.Temporary,
		Changelog: c.Changelog, Totals: o.Totals, Records: len(o.Sinks.Handles) + o.markCount() + o.splitCount(),
		Names: c.Names.StableNames, Dropped: c.Names.Dropped, Intakes: c.Names.intakeNames(), Stale: c.Verdicts.stale,
		Fingerprints: c.Fingerprints.Next, UpstreamHashes: c.Fingerprints.upstreamHashes, Layouts: c.Fingerprints.LayoutHashes(),
		Reads: c.Topics.reads(), UnusedTopics: c.Topics.unused, TopicIDs: map[string]string{},
		Origins: c.Positions.origins, UIDs: o.positions.uids, Offsets: map[string]int64{}, Watermarks: map[string]int64{},
		Emitted: o.operators.emitted, Ended: o.operators.ended, FormerGrids: c.Operators.formerGrids,
		Unfinished: o.operators.Unfinished, EndFlush: o.operators.EndFlush,
		Outboxes: o.Sinks.Outboxes, Refreshes: c.Sinks.Refreshes, Reopened: c.Sinks.Reopened, Ledgers: c.Sinks.HasLedgers, LedgerShapes: c.Sinks.ledgerShapes,
		Rewinds: c.Rewinds.Marks, Compactions: c.Rewinds.compactions, Rereads: c.Rewinds.rereads, Outdates: c.Rewinds.Outdates(),
	}
	r.Highest = o.addIndexes()
	if err := o.writeSideRecords(); err != nil {
		return err
	}
	if id := c.Topics.ids[c.plan.ChangelogTopic()]; id != "" && len(c.plan.Stages) > 0 {
		r.TopicIDs[c.plan.ChangelogTopic()] = id
	}
	for k, tp := range c.Topics.splits {
		if s := o.position(k); s.Position != nil {
			at, err := topicOffset(s.Position)
			if err != nil {
				return err
			}
			r.Offsets[tp.String()] = at
			_, restored := c.Topics.restored[tp.Topic]
			if o.positions.renewed.IsZero() && (restored || at != c.loaded.Offsets[tp.String()]) { // a take-over has moved the offset, and no task has reported it yet
				o.offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: sinkwatermark.WithHold(offsetmeta.Format(o.Epoch, s.Watermark), s.Hold)}
			}
			if s.Watermark != columnar.MinTime {
				r.Watermarks[tp.String()] = s.Watermark
			}
			if id := c.Topics.ids[tp.Topic]; id != "" {
				r.TopicIDs[tp.Topic] = id
			}
		}
	}
	c.Topics.keepFrozen(r, c.Layout, c.shard)
	return o.writeEpoch(r)
}

// position returns a split's own state after the commit.
func (o *Outcome) position(k SplitKey) SplitState {
	if s, moved := o.positions.moved[k]; moved {
		return s
	}
	return o.last.Positions.splits[k]
}

// splitCount returns the number of splits after the commit, without the partitions of topics.
func (o *Outcome) splitCount() int {
	n := len(o.last.Positions.splits)
	for k := range o.last.Topics.splits {
		if _, had := o.last.Positions.splits[k]; had {
			n--
		}
	}
	for k, s := range o.positions.moved {
		_, had := o.last.Positions.splits[k]
		switch _, isTopic := o.last.Topics.splits[k]; {
		case isTopic:
		case s.Known && !had:
			n++
		case !s.Known && had:
			n--
		}
	}
	return n
}

// Seal completes the commit ID once all records are flushed, and returns the offsets to commit.
func (o *Outcome) Seal() map[client.TopicPartition]client.Committed {
	c := o.last
	o.changelog = c.Changelog
	o.changelog.Ends, o.changelog.At = slices.Clone(c.Changelog.Ends), o.began
	for i, tp := range logrange.Partitions(c.plan.ChangelogTopic(), len(c.Changelog.Ends)) {
		o.changelog.Ends[i] = max(o.changelog.Ends[i], o.w.EndOffset(tp))
	}
	o.CommitID = sinkwatermark.WithCommitted(o.CommitID, o.Sinks.Watermarks)
	o.CommitID = offsetmeta.WithOutdated(o.CommitID, c.Rewinds.Outdates())
	o.CommitID = offsetmeta.WithEnds(o.CommitID, o.changelog.writtenSince(c.Changelog))
	// No reader uses the group's offset for the partition of epoch records. Commit the partition's end, so that tools
	// show no lag.
	home := c.Home()
	o.offsets[home] = client.Committed{Offset: o.w.EndOffset(home), LeaderEpoch: -1, Metadata: o.CommitID}
	maps.DeleteFunc(o.offsets, func(tp client.TopicPartition, _ client.Committed) bool {
		return slices.Contains(c.Topics.frozen, tp.Topic)
	})
	return o.offsets
}

// Advance moves on to an epoch that has just committed.
func (c *Epoch) Advance(o *Outcome) {
	c.CommitID, c.history = o.CommitID, o.history
	c.Changelog, c.Totals = o.changelog, o.Totals
	c.mustCommit = false
	c.deltas.written = o.deltas
	c.side.advance(o.side)
	c.Verdicts.advance(o.verdicts)
	c.Topics.unstarted = nil
	c.Positions.advance(o.positions)
	c.Operators.operatorCommit = o.operators
	c.Sinks.sinkCommit = o.Sinks
	c.Provenance.endPassedLosses()
	c.Lockstep = o.lockstep
	if o.layout != nil {
		c.Layout, c.nextLayout = o.layout, nil
	}
	c.Number.Store(o.Epoch)
}
