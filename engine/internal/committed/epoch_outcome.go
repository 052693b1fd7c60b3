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
	return c.mustCommit || len(c.newSide)+len(c.forgotten) > 0 || len(c.topicSplits) > 0 && time.Since(c.positionsRenewed) >= refreshEvery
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
	Epoch uint64
	versioned

	last      *Epoch
	w         Writer
	began     time.Time
	changelog Extent
	marks     splitMarks              // the marks that change
	moved     map[SplitKey]SplitState // the splits that change; a split that is forgotten is not Known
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
	next := c.versioned
	next.CommitID, next.history = offsetmeta.CommitID(number, attempt), c.History().with(commitOf(attempt, number), c.shardCount())
	next.Handles = maps.Clone(c.Handles)
	return &Outcome{
		Epoch: number, versioned: next, last: c, w: w, began: time.Now(), marks: splitMarks{}, offsets: map[client.TopicPartition]client.Committed{},
		moved: map[SplitKey]SplitState{}, side: sideRecords{}, indexUpdates: map[SplitKey]*eventtime.IndexUpdate{},
	}
}

// AddSink records the handle that a staged sink has prepared.
func (o *Outcome) AddSink(sink *dsl.Node, handle []byte) error {
	o.Handles[sink.Name] = handle
	return o.last.write(o.w, sinkRecordKey(o.last.StableName(sink)), sinkRecord{o.Epoch, handle})
}

// AddSplit records how far a split has been read.
func (o *Outcome) AddSplit(source *dsl.Node, split string, now SplitState) error {
	position, watermark := now.Position, now.Watermark
	key := SplitKey{source.Name, split}
	was := o.last.Position(source, split)
	if o.began.Sub(o.last.positionsRenewed) >= refreshEvery {
		o.positionsRenewed = o.began
	} else if was.Known && bytes.Equal(was.Position, position) && was.Watermark == watermark && was.Superseded == now.Superseded && was.Finished == now.Finished {
		return nil
	}
	now.epoch = o.Epoch
	o.moved[key] = now
	// A partition that has no offset yet gets a split record, which marks it as known.
	if tp, isTopic := o.last.topicSplits[key]; isTopic && position != nil {
		at, err := topicOffset(position)
		o.offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: sinkwatermark.WithHold(offsetmeta.Format(o.Epoch, watermark), now.Hold)}
		return err
	}
	r := splitRecord{Epoch: o.Epoch, Position: position, Superseded: now.Superseded, Finished: now.Finished}
	if watermark != columnar.MinTime {
		r.Watermark = &watermark
	}
	return o.last.write(o.w, splitRecordKey(SplitKey{o.last.StableName(source), split}), r)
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
	o.emitted, o.ended = c.emittedAfter(watermarks), c.endedAfter(watermarks)
	r := &Record{
		Format: Format, Epoch: o.Epoch, Terms: o.history, Names: c.Names, Dropped: c.Dropped, Intakes: c.intakeNames(), Stale: c.stale,
		Emitted: o.emitted, Ended: o.ended, UpstreamHashes: c.upstreamHashes, Fingerprints: c.Fingerprints, Ledgers: c.HasLedgers,
		Layouts: c.LayoutHashes(), Changelog: c.Changelog, Records: len(o.Handles) + o.markCount(), Unfinished: o.Unfinished, EndFlush: o.EndFlush,
		Offsets: map[string]int64{}, Watermarks: map[string]int64{}, TopicIDs: map[string]string{},
		Outboxes: o.Outboxes, UIDs: o.sourceUIDs, FormerGrids: c.formerGrids, LedgerShapes: c.ledgerShapes, Rereads: c.rereads, Origins: c.origins, Temporary: c.plan.Temporary,
		Compactions: c.compactions, AtMs: o.began.UnixMilli(), Reads: c.reads(), Outdates: c.Outdates(),
	}
	r.Highest = o.addIndexes()
	if err := o.writeSideRecords(); err != nil {
		return err
	}
	r.UnusedTopics = c.unusedTopics
	r.Rewinds, r.Refreshes = c.Rewinds, c.Refreshes
	r.DeltasFromMs = c.deltasFromMs
	r.Reopened = c.Reopened
	r.Totals = o.Totals
	if id := c.topicIDs[c.plan.ChangelogTopic()]; id != "" && len(c.plan.Stages) > 0 {
		r.TopicIDs[c.plan.ChangelogTopic()] = id
	}
	r.Records += o.splitCount()
	for k, tp := range c.topicSplits {
		if s := o.position(k); s.Position != nil {
			at, err := topicOffset(s.Position)
			if err != nil {
				return err
			}
			r.Offsets[tp.String()] = at
			_, restored := c.restored[tp.Topic]
			if o.positionsRenewed.IsZero() && (restored || at != c.loaded.Offsets[tp.String()]) { // a take-over has moved the offset, and no task has reported it yet
				o.offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: sinkwatermark.WithHold(offsetmeta.Format(o.Epoch, s.Watermark), s.Hold)}
			}
			if s.Watermark != columnar.MinTime {
				r.Watermarks[tp.String()] = s.Watermark
			}
			if id := c.topicIDs[tp.Topic]; id != "" {
				r.TopicIDs[tp.Topic] = id
			}
		}
	}
	c.keepFrozen(r)
	return o.writeEpoch(r)
}

// position returns a split's own state after the commit.
func (o *Outcome) position(k SplitKey) SplitState {
	if s, moved := o.moved[k]; moved {
		return s
	}
	return o.last.positions[k]
}

// splitCount returns the number of splits after the commit, without the partitions of topics.
func (o *Outcome) splitCount() int {
	n := len(o.last.positions)
	for k := range o.last.topicSplits {
		if _, had := o.last.positions[k]; had {
			n--
		}
	}
	for k, s := range o.moved {
		_, had := o.last.positions[k]
		switch _, isTopic := o.last.topicSplits[k]; {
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
	o.CommitID = sinkwatermark.WithCommitted(o.CommitID, o.SinkWatermarks)
	o.CommitID = offsetmeta.WithOutdated(o.CommitID, c.Outdates())
	o.CommitID = offsetmeta.WithEnds(o.CommitID, o.changelog.writtenSince(c.Changelog))
	// No reader uses the group's offset for the partition of epoch records. Commit the partition's end, so that tools
	// show no lag.
	home := c.Home()
	o.offsets[home] = client.Committed{Offset: o.w.EndOffset(home), LeaderEpoch: -1, Metadata: o.CommitID}
	maps.DeleteFunc(o.offsets, func(tp client.TopicPartition, _ client.Committed) bool { return slices.Contains(c.frozen, tp.Topic) })
	return o.offsets
}

// Advance moves on to an epoch that has just committed.
func (c *Epoch) Advance(o *Outcome) {
	c.versioned = o.versioned
	c.Changelog = o.changelog
	c.mustCommit = false
	c.forgotten, c.unstarted = nil, nil
	c.advancePositions(o)
	c.advanceMarks(o)
	c.advanceVerdicts(o)
	c.advanceSideRecords(o)
	c.endPassedLosses()
	c.Lockstep = o.lockstep
	if o.layout != nil {
		c.Layout, c.nextLayout = o.layout, nil
	}
	c.Number.Store(o.Epoch)
}

func (c *Epoch) advancePositions(o *Outcome) {
	for k, s := range o.moved {
		if s.Known {
			c.positions[k] = s
		} else {
			delete(c.positions, k)
		}
	}
}
