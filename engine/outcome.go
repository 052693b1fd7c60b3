package engine

import (
	"encoding/json"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// refreshEvery is how often unchanged offsets are recommitted: by default they expire in a week.
const refreshEvery = time.Hour

func (p *Pipeline) recordSplit(o *outcome, s splitReport, offsets map[client.TopicPartition]client.Committed) error {
	was := o.positions[s.key]
	now := splitState{known: true, position: s.position, watermark: s.watermark}
	o.positions[s.key] = now
	o.rows += s.rows
	if !p.refresh && was.known && string(was.position) == string(now.position) && was.watermark == now.watermark {
		return nil
	}
	// A partition that has no offset yet gets a split record, which marks it as known.
	if tp, isTopic := p.last.topicSplits[s.key]; isTopic && s.position != nil {
		at, err := topicOffset(s.position)
		if err != nil {
			return err
		}
		offsets[tp] = client.Committed{Offset: at, LeaderEpoch: -1, Metadata: offsetmeta.Format(o.epoch, s.watermark)}
		return nil
	}
	r := splitRecord{Epoch: o.epoch, Position: s.position}
	if s.watermark != columnar.MinTime {
		r.Watermark = &s.watermark
	}
	return p.write(splitRecordKey(splitKey{p.last.names[dsl.Source.String()][s.key.source].As, s.key.split}), r)
}

// write adds a record to the splits topic.
func (p *Pipeline) write(key string, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return p.writer.Append(p.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(key), value)
}

// record returns the record that the next epoch writes to the splits topic.
func (c *committedEpoch) record(o *outcome, acks *barrierAcks) (*epochRecord, error) {
	r := &epochRecord{
		Epoch: o.epoch, Names: c.names, Dropped: c.dropped,
		Emitted: c.recordEmitted(acks), UpstreamHashes: c.upstreamHashes, Fingerprints: c.fingerprints, Ledgers: c.hasLedgers,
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
				return nil, err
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
	return r, nil
}

// advance moves on to an epoch that has just committed.
func (c *committedEpoch) advance(o *outcome) {
	c.positions, c.handles, c.renamed, c.mark = o.positions, o.handles, false, o.mark
	c.changelog = o.changelog
	c.number.Store(o.epoch)
}

// outcome holds what an epoch changes in committedEpoch if it commits.
type outcome struct {
	epoch     uint64
	mark      string
	changelog changelogExtent
	positions map[splitKey]splitState
	handles   map[string][]byte // the latest handle of every staged sink
	staged    map[string][]byte // the handles prepared in this epoch
	rows      int64

	epochBegan, commitBegan time.Time
}
