package engine

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// committedEpoch is what the engine knows about the last committed epoch. Every generation
// starts from it. The coordinator owns it; other goroutines may only read number.
type committedEpoch struct {
	plan   *plan
	number atomic.Uint64

	positions   map[splitKey]splitState
	handles     map[string][]byte // of staged sinks, by node name
	topicSplits map[splitKey]client.TopicPartition
	topicIDs    map[string]string // in hex, by topic name
	refreshed   time.Time         // when all positions were last committed

	names   keptNames
	dropped []string          // stable names of discarded operator state
	renamed bool              // no epoch has recorded names and dropped yet
	written map[string]int64  // see epochRecord
	made    map[string]string // see epochRecord

	doubtful *outcome // the next epoch, if its commit has an unknown outcome
	landed   bool     // the epoch has committed, but the tasks have not been told
}

func newCommittedEpoch(p *plan) *committedEpoch {
	return &committedEpoch{
		plan: p, positions: map[splitKey]splitState{}, handles: map[string][]byte{}, written: map[string]int64{},
		topicSplits: map[splitKey]client.TopicPartition{}, topicIDs: map[string]string{},
	}
}

// load maps the contents of the splits topic to the nodes of the current graph. It reports
// whether the stable name of any operator differs from the one assumed so far.
func (c *committedEpoch) load(log *splitsLog) (moved bool, err error) {
	for _, as := range log.epoch.Dropped {
		if !slices.Contains(c.dropped, as) {
			c.dropped = append(c.dropped, as)
		}
	}
	names, err := nameNodes(c.plan.graph, log.epoch.Names, c.dropped)
	if err != nil {
		return false, err
	}
	for _, f := range c.plan.stages {
		moved = moved || c.keptAs(f.head) != names[dsl.Operator.String()][f.head.Name].As
	}
	c.names = names
	c.renamed = log.epoch.Epoch > 0 && (!maps.EqualFunc(names, log.epoch.Names, maps.Equal) || len(c.dropped) > len(log.epoch.Dropped))
	c.positions, c.handles = map[splitKey]splitState{}, map[string][]byte{}
	sources, sinks := names.owners(dsl.Source), names.owners(dsl.Sink)
	for k, s := range log.splits {
		if node, ok := sources[k.source]; ok {
			c.positions[splitKey{node, k.split}] = s
		}
	}
	for as, handle := range log.sinks {
		if node, ok := sinks[as]; ok {
			c.handles[node] = handle
		}
	}
	c.loadWritten(log)
	c.loadMade(log)
	return moved, nil
}

// loadOffsets sets the positions of topic splits from the group's offsets, which it returns
// by "topic/partition".
func (c *committedEpoch) loadOffsets(offsets map[client.TopicPartition]client.Committed, record *epochRecord) (map[string]int64, error) {
	topics := map[client.TopicPartition]splitKey{}
	for k, tp := range c.topicSplits {
		topics[tp] = k
	}
	got := map[string]int64{}
	for tp, o := range offsets {
		got[tp.String()] = o.Offset
		epoch, w, _ := parseOffsetMetadata(o.Metadata)
		if err := c.sameSplitsTopic(epoch); err != nil {
			return nil, err
		}
		k, ours := topics[tp]
		if !ours {
			continue // of a source that the pipeline had before
		}
		c.positions[k] = splitState{known: true, position: topicPosition(o.Offset), watermark: w}
	}
	for tp, k := range topics {
		if _, committed := got[tp.String()]; !committed {
			if at, recorded := record.position(tp); recorded {
				c.positions[k] = at // the cluster has forgotten the offset: nobody committed it for long
			}
		}
	}
	return got, nil
}

// record returns the record that the next epoch writes to the splits topic.
func (c *committedEpoch) record(o *outcome, meet *rendezvous) (*epochRecord, error) {
	r := &epochRecord{
		Epoch: o.epoch, Names: c.names, Dropped: c.dropped, Written: c.recordWritten(meet), Made: c.made, Views: c.tableViews(),
		Offsets: map[string]int64{}, Watermarks: map[string]int64{}, TopicIDs: map[string]string{},
	}
	if id := c.topicIDs[c.plan.changelogTopic()]; id != "" && len(c.plan.stages) > 0 {
		r.TopicIDs[c.plan.changelogTopic()] = id
	}
	for k, s := range o.positions {
		if tp, ok := c.topicSplits[k]; ok && s.position != nil {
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
	c.positions, c.handles, c.renamed = o.positions, o.handles, false
	c.number.Store(o.epoch)
}
