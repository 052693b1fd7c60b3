package engine

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// refreshEvery is how often unchanged offsets are recommitted: by default they expire in a week.
const refreshEvery = time.Hour

// needsCommit reports whether an epoch must commit even if it has changed nothing.
func (c *committedEpoch) needsCommit() bool {
	return c.renamed || len(c.topicSplits) > 0 && time.Since(c.refreshed) >= refreshEvery
}

// logWriter appends to the transaction of the open epoch.
type logWriter interface {
	Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...client.Header) error
	// end returns a partition's end offset after the commit, assuming a flush and no other writer.
	end(tp client.TopicPartition) int64
}

// write adds a record to the splits topic.
func (c *committedEpoch) write(w logWriter, key string, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.Append(c.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(key), value)
}

// outcome writes the records of the next epoch, and holds what they change if it commits. Its
// methods are called in the order in which they stand here.
type outcome struct {
	epoch uint64
	mark  string

	last      *committedEpoch
	w         logWriter
	began     time.Time
	refreshed time.Time
	changelog changelogExtent
	positions map[splitKey]splitState
	handles   map[string][]byte // the latest handle of every staged sink
	offsets   map[client.TopicPartition]client.Committed
}

// next begins the commit of the epoch after c. attempt identifies the worker's take-over.
func (c *committedEpoch) next(w logWriter, attempt uint64) *outcome {
	number := c.number.Load() + 1
	return &outcome{
		epoch: number, mark: offsetmeta.Mark(number, attempt), last: c, w: w, began: time.Now(), refreshed: c.refreshed,
		positions: maps.Clone(c.positions), handles: maps.Clone(c.handles), offsets: map[client.TopicPartition]client.Committed{},
	}
}

// addSink records the handle that a staged sink has prepared.
func (o *outcome) addSink(sink *dsl.Node, handle []byte) error {
	o.handles[sink.Name] = handle
	return o.last.write(o.w, sinkRecordKey(o.last.stableName(sink)), sinkRecord{o.epoch, handle})
}

// addSplit records how far a split has been read.
func (o *outcome) addSplit(source *dsl.Node, split string, position []byte, watermark int64) error {
	key := splitKey{source.Name, split}
	was := o.positions[key]
	o.positions[key] = splitState{known: true, position: position, watermark: watermark}
	if o.began.Sub(o.last.refreshed) >= refreshEvery {
		o.refreshed = o.began
	} else if was.known && bytes.Equal(was.position, position) && was.watermark == watermark {
		return nil
	}
	// A partition that has no offset yet gets a split record, which marks it as known.
	if tp, isTopic := o.last.topicSplits[key]; isTopic && position != nil {
		at, err := topicOffset(position)
		o.offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: offsetmeta.Format(o.epoch, watermark)}
		return err
	}
	r := splitRecord{Epoch: o.epoch, Position: position}
	if watermark != columnar.MinTime {
		r.Watermark = &watermark
	}
	return o.last.write(o.w, splitRecordKey(splitKey{o.last.stableName(source), split}), r)
}

// addEpoch writes the epoch's own record. watermarks are those of the keyed operators.
func (o *outcome) addEpoch(watermarks map[*dsl.Node]int64) error {
	c := o.last
	r := &epochRecord{
		Epoch: o.epoch, Names: c.names, Dropped: c.dropped,
		Emitted: c.recordEmitted(watermarks), UpstreamHashes: c.upstreamHashes, Fingerprints: c.fingerprints, Ledgers: c.hasLedgers,
		Layouts: c.layoutHashes(), Changelog: c.changelog, Records: len(o.handles),
		Offsets: map[string]int64{}, Watermarks: map[string]int64{}, TopicIDs: map[string]string{},
	}
	if id := c.topicIDs[c.plan.ChangelogTopic()]; id != "" && len(c.plan.Stages) > 0 {
		r.TopicIDs[c.plan.ChangelogTopic()] = id
	}
	for k, s := range o.positions {
		if tp, ok := c.topicSplits[k]; !ok {
			r.Records++
		} else if s.position != nil {
			at, err := topicOffset(s.position)
			if err != nil {
				return err
			}
			r.Offsets[tp.String()] = at
			if s.watermark != columnar.MinTime {
				r.Watermarks[tp.String()] = s.watermark
			}
			if id := c.topicIDs[tp.Topic]; id != "" {
				r.TopicIDs[tp.Topic] = id
			}
		}
	}
	return c.write(o.w, epochKey, r)
}

// seal completes the mark once all records are flushed, and returns the offsets to commit.
func (o *outcome) seal() map[client.TopicPartition]client.Committed {
	c := o.last
	o.changelog = c.changelog
	o.changelog.Ends, o.changelog.at = slices.Clone(c.changelog.Ends), o.began
	for i, tp := range partitionsOf(c.plan.ChangelogTopic(), len(c.changelog.Ends)) {
		o.changelog.Ends[i] = max(o.changelog.Ends[i], o.w.end(tp))
	}
	o.mark = offsetmeta.WithEnds(o.mark, o.changelog.writtenSince(c.changelog))
	// The splits topic's offset is unused. Commit its end so that tools show no lag.
	home := splitsPartition(c.plan)
	o.offsets[home] = client.Committed{Offset: o.w.end(home), LeaderEpoch: -1, Metadata: o.mark}
	return o.offsets
}

// advance moves on to an epoch that has just committed.
func (c *committedEpoch) advance(o *outcome) {
	c.positions, c.handles, c.renamed, c.mark = o.positions, o.handles, false, o.mark
	c.changelog, c.refreshed = o.changelog, o.refreshed
	c.number.Store(o.epoch)
}
