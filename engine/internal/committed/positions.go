package committed

import (
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// Positions holds how far each split has been read, and what the rows up to there have shown: the split's watermark, its
// marks, its origin, and an index of its event times.
//
// A source can have a million files, of which an epoch reads a few. So no record holds all positions. A partition's
// position is the group's offset, and every other split has a record that is written only when the split moves.
//
//  1. The log knows a source by its stable name, and Positions knows it by its name in the pipeline file. The splits of
//     a removed source are not loaded.
//  2. The positions and marks are the committed ones. An epoch collects its positionChanges, and only advance applies
//     them. The exception is a take-over, which sets the partitions' offsets; see Epoch.LoadOffsets.
//  3. The watermark of plan.AllSplits raises the watermark of each split that was not recorded later.
//  4. The watermarks of forgotten splits live on in plan.ForgottenSplits.
type Positions struct {
	plan   *plan.Plan
	names  *Names
	loaded *Record
	side   *sideStore
	topics *Topics

	splits    map[SplitKey]SplitState
	marks     splitMarks
	origins   map[string]Origin // by "topic/partition"; none for a partition that began at offset 0 without a watermark
	forgotten []Forgotten       // the splits whose records the next epoch deletes
	setBack   []*dsl.Node       // the sources whose watermarks SetTimeBack has lowered
	positionCommit
}

// positionCommit is the part of Positions that an Outcome copies, and that its commit replaces.
type positionCommit struct {
	renewed time.Time                           // when all positions were last committed
	uids    map[string]UID                      // of the sources, by stable name; replaced, never changed
	indexes map[client.TopicPartition]timeIndex // replaced, never changed; nil until an epoch has committed since the load
}

// positionChanges is what one epoch changes in Positions.
type positionChanges struct {
	moved map[SplitKey]SplitState // a split that is forgotten is not Known
	marks splitMarks
	positionCommit
}

func (ps *Positions) load(log *Recorded) {
	ps.splits = map[SplitKey]SplitState{}
	sources := ps.names.Owners(dsl.Source)
	for k, s := range log.Splits {
		if node, ok := sources[k.Source]; ok {
			ps.splits[SplitKey{node, k.Split}] = s
		}
	}
	ps.loadMarks(log)
	ps.origins = log.Epoch.Origins
	ps.uids = log.Epoch.UIDs
	ps.setBack = log.setBack
	ps.indexes, ps.forgotten = nil, nil
}

// begin returns the changes of an epoch that has read nothing yet.
func (ps *Positions) begin() positionChanges {
	return positionChanges{map[SplitKey]SplitState{}, splitMarks{}, ps.positionCommit}
}

func (ps *Positions) advance(committed positionChanges) {
	ps.positionCommit, ps.forgotten = committed.positionCommit, nil
	for k, s := range committed.moved {
		if s.Known {
			ps.splits[k] = s
		} else {
			delete(ps.splits, k)
		}
	}
	for split, changed := range committed.marks {
		for key, value := range changed {
			ps.marks.set(split, key, value)
		}
	}
}

// At returns how far a split has been committed.
func (ps *Positions) At(source *dsl.Node, split string) SplitState {
	return ps.splits[SplitKey{source.Name, split}].boundBy(ps.splits[SplitKey{source.Name, plan.AllSplits}])
}

// Of returns the positions of all splits that a source has had, and not forgotten.
func (ps *Positions) Of(source string) map[string][]byte {
	of := make(map[string][]byte, len(ps.splits))
	for k, at := range ps.splits {
		if k.Source == source && k.Split != plan.AllSplits {
			of[k.Split] = at.Position
		}
	}
	return of
}

// hasRead reports whether any partition of a source's topic has been committed.
func (ps *Positions) hasRead(source *dsl.Node, topic string) bool {
	for k, tp := range ps.topics.splits {
		if tp.Topic == topic && k.Source == source.Name && ps.splits[k].Known {
			return true
		}
	}
	return false
}

// IsUnread reports whether no split of a source has been committed.
func (ps *Positions) IsUnread(n *dsl.Node) bool {
	return len(ps.Of(n.Name)) == 0
}

// SourceWatermark returns the least committed watermark of a source's listed splits. If no listed split has been
// committed, because all splits that were read are retired, it returns the highest watermark of the retired splits.
func (ps *Positions) SourceWatermark(n *dsl.Node, listed []connectors.Split) int64 {
	watermark := columnar.MinTime
	for key, at := range ps.splits {
		if key.Source == n.Name {
			watermark = max(watermark, at.WatermarkOrMin())
		}
	}
	for _, s := range listed {
		if at := ps.At(n, s.ID); at.Known {
			watermark = min(watermark, at.Watermark)
		}
	}
	return watermark
}

// InitialWatermark returns the watermark of a new split, such as an added partition: the lowest
// committed watermark of its peers, so that it does not hold windows open. If all input is bounded
// it returns MinTime, because a new split is then often a delayed file of older data, which can still
// add to the open windows.
func (ps *Positions) InitialWatermark(source *dsl.Node, splits map[*dsl.Node][]connectors.Split) int64 {
	groups, least := ps.plan.Groups, columnar.MaxTime
	for n, of := range splits {
		if groups[n] != groups[source] || ps.plan.Tables[n] {
			continue
		}
		for _, s := range of {
			if at := ps.At(n, s.ID); at.Known {
				least = min(least, at.Watermark)
			}
		}
	}
	if ps.plan.Graph.Bounded() || least == columnar.MaxTime || ps.plan.KeepsOwnWatermarks(source) {
		return columnar.MinTime
	}
	return least
}

// leastWatermark returns the least committed watermark upstream of a node, or MinTime.
func (ps *Positions) leastWatermark(n *dsl.Node) int64 {
	var all []int64
	for _, source := range plan.SourcesOf(n) {
		for tp := range ps.loaded.OffsetsIn(ps.plan.SourceTopics(source)) {
			at, _ := ps.loaded.Position(tp)
			all = append(all, at.Watermark)
		}
		for key := range ps.splits {
			if key.Source == source.Name {
				all = append(all, ps.At(source, key.Split).WatermarkOrMin())
			}
		}
	}
	if all == nil {
		return columnar.MinTime
	}
	return slices.Min(all)
}

// latestEventTime returns the latest time that the committed watermarks upstream of n imply, or MinTime.
func (ps *Positions) latestEventTime(n *dsl.Node, last *Record) int64 {
	latest := columnar.MinTime
	for _, source := range plan.UpstreamOf(ps.plan.Graph, []*dsl.Node{n}) {
		if source.EventTime == nil {
			continue
		}
		note := func(watermark int64) {
			if !eventtime.Time(watermark).IsZero() {
				latest = max(latest, watermark+source.EventTime.OutOfOrder.Microseconds())
			}
		}
		for key, at := range ps.splits {
			if key.Source == source.Name {
				note(at.WatermarkOrMin())
			}
		}
		for partition, watermark := range last.Watermarks {
			if topic, _ := topicname.CutPartition(partition); ps.plan.SourceTopics(source).Has(topic) {
				note(watermark)
			}
		}
	}
	return latest
}

// SplitKey names a split of a source node.
type SplitKey struct{ Source, Split string }

// SplitState is a split's committed position.
type SplitState struct {
	Position   []byte
	Watermark  int64
	Known      bool
	Superseded bool   // a newer file has begun where this one ends, and it has not grown since
	Finished   uint64 // the version of its data at which it was read to its end, or 0
	Hold       sinkwatermark.Hold

	epoch uint64 // the epoch that has recorded this state
}

// boundBy returns s with its watermark raised to the watermark of all, which is the state of the source's plan.AllSplits.
// It returns s unchanged if s was recorded later than all.
func (s SplitState) boundBy(all SplitState) SplitState {
	if s.Known && all.Known && s.epoch <= all.epoch {
		s.Watermark = max(s.Watermark, all.Watermark)
	}
	return s
}

// WatermarkOrMin returns the committed watermark, or MinTime if there is none.
func (s SplitState) WatermarkOrMin() int64 {
	if !s.Known {
		return columnar.MinTime
	}
	return s.Watermark
}

// Offset returns the offset of a topic's split, if it has one.
func (s SplitState) Offset() (offset int64, ok bool) {
	offset, err := topicOffset(s.Position)
	return offset, err == nil
}
