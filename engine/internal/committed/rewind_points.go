package committed

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
)

const (
	// The keys with these prefixes contain no operator's name, so a Switch does not rename their side records.
	pointPrefix     = "point//"
	producersPrefix = "producers//"

	// pointSlots is the most points that a shard keeps for each doubling of their age in epochs. A shard keeps fewer once
	// it has had many epochs, so that it has about pointsKept points in all.
	pointSlots = 8
	pointsKept = 40
	// maxProducers bounds the producer IDs of a shard. A transactional ID gets a new one every 32,767 transactions.
	maxProducers = 512
)

// RewindPoint is a commit to which a pipeline can return exactly. Every result of the input before the point's Inputs is
// either in the sinks' topics before the point's Outputs, or still held by an operator. Nothing in a record shows which
// input it came from. So only such a point tells the readers of a topic which records a rewind writes again.
//
// A point holds no state; a backfill computes that. Each shard stores its part of a point as a side record. The record's
// key follows from the epoch's number, so a new point replaces an older point, and the distance between points grows with
// their age.
type RewindPoint struct {
	Epoch  uint64 `json:"epoch"`
	Shard  int    `json:"shard"`
	Shards int    `json:"shards"`
	AtMs   int64  `json:"at_ms"` // the Unix time of the commit
	// Inputs has the partition, offset and watermark of the shard's splits, by topic.
	Inputs map[string][][3]int64         `json:"inputs,omitempty"`
	Holds  map[string]sinkwatermark.Hold `json:"holds,omitempty"` // by "topic/partition"
	// Operators has the operators that wait for the watermark, by PointName.
	Operators map[string]OperatorPoint `json:"operators,omitempty"`
	// Outputs has, by topic and partition, an offset that separates the records that the shard wrote before the point
	// from the records that it wrote later. The entry is null for a topic that has no such offsets. If a topic has no
	// entry, the pipeline had written nothing to it.
	Outputs map[string][]int64 `json:"outputs,omitempty"`
	// Marked is set if any sink had the mark of a rewind.
	Marked   bool              `json:"marked,omitempty"`
	TopicIDs map[string]string `json:"topic_ids,omitempty"`
}

// OperatorPoint is how far an operator had come at a RewindPoint.
type OperatorPoint struct {
	Emitted int64 `json:"emitted"` // see OperatorProgress.EmittedBy
	Tables  int64 `json:"tables"`  // a bound of the watermark of its tables
}

// Position returns where the point lies in a partition, if that was read.
func (p *RewindPoint) Position(tp client.TopicPartition) (SplitState, bool) {
	for _, in := range p.Inputs[tp.Topic] {
		if in[0] == int64(tp.Partition) {
			return SplitState{Known: true, Position: PositionOf(in[1]), Watermark: in[2], Hold: p.Holds[tp.String()]}, true
		}
	}
	return SplitState{}, false
}

// PointName returns what an operator is called in a RewindPoint. The name survives a rebuild, but changes with the
// operator's windows.
func (rw *Rewinds) PointName(n *dsl.Node) string {
	return OriginalName(rw.names.Of(n)) + " " + n.Op.Timing.Grid
}

// AddInputs adds the positions that the last epoch has in a source's topic to a point.
func (c *Epoch) AddInputs(p *RewindPoint, source *dsl.Node) {
	for k, tp := range c.Topics.splits {
		if k.Source != source.Name || c.Layout.Distributed() && c.Layout.Reader(tp.Topic, tp.Partition) != c.shard {
			continue
		}
		at := c.Positions.At(source, k.Split)
		offset, read := at.Offset()
		if !read {
			continue
		}
		p.Inputs[tp.Topic] = append(p.Inputs[tp.Topic], [3]int64{int64(tp.Partition), offset, at.Watermark})
		p.TopicIDs[tp.Topic] = c.Topics.ids[tp.Topic]
		if at.Hold != (sinkwatermark.Hold{}) {
			p.Holds[tp.String()] = at.Hold
		}
	}
}

// IsSettled reports whether the sinks have exactly the results up to the operators' watermarks, and no Switch is under
// way.
func (c *Epoch) IsSettled() bool {
	return len(c.Operators.Unfinished)+len(c.Operators.ended) == 0 && !c.Operators.EndFlush && !c.Sinks.HasLedgers && c.switchRecord == nil
}

// NewRewindPoint returns the shard's part of a point at the last epoch, without any positions.
func (c *Epoch) NewRewindPoint() *RewindPoint {
	return &RewindPoint{
		Epoch: c.Number.Load(), Shard: c.shard, Shards: max(c.shardCount(), 1), Inputs: map[string][][3]int64{}, Holds: map[string]sinkwatermark.Hold{},
		Operators: map[string]OperatorPoint{}, Outputs: map[string][]int64{}, TopicIDs: map[string]string{}, Marked: len(c.Rewinds.Marks) > 0,
	}
}

// AddRewindPoint records the shard's part of a point, and reports whether the epoch can do so.
func (o *Outcome) AddRewindPoint(p *RewindPoint) bool {
	if o.last.switchRecord != nil {
		return false
	}
	level := bits.TrailingZeros64(p.Epoch)
	keyAt := func(ahead int) string {
		return fmt.Sprintf("%s%d/%d/%d", pointPrefix, o.last.shard, level, (p.Epoch>>(level+1)+uint64(ahead))%pointSlots)
	}
	o.setSideRecord(keyAt(0), p)
	for ahead := 1; ahead <= pointSlots-keptPerLevel(p.Epoch); ahead++ { // the next slots have the level's oldest points
		if key := keyAt(ahead); o.last.side.value(key) != nil {
			o.setSideRecord(key, nil)
		}
	}
	return true
}

// keptPerLevel returns how many points of one level a shard keeps at an epoch.
func keptPerLevel(epoch uint64) int {
	return min(max(pointsKept/max(bits.Len64(epoch), 1), 2), pointSlots)
}

// Outlasts reports whether the epochs up to a given epoch cannot replace the point.
func (p *RewindPoint) Outlasts(epoch uint64) bool {
	return p.Epoch+uint64(keptPerLevel(epoch))<<(bits.TrailingZeros64(p.Epoch)+1) > epoch
}

// DropPointsAfter deletes the points that lie after a source record which the epoch reprocesses. The record's results
// follow these points in the sinks' topics, but a rewind to such a point would not write the results again.
func (o *Outcome) DropPointsAfter(source *dsl.Node, split string, offset int64) {
	tp, isTopic := o.last.Topics.splits[SplitKey{source.Name, split}]
	for key, p := range o.last.Rewinds.pointParts() {
		at, _ := p.Position(tp)
		if position, read := at.Offset(); !isTopic || read && position > offset {
			o.setSideRecord(key, nil)
		}
	}
}

// pointParts returns the shards' parts of all points, by key.
func (rw *Rewinds) pointParts() map[string]*RewindPoint {
	parts := map[string]*RewindPoint{}
	for _, key := range rw.side.keys(pointPrefix) {
		if p := new(RewindPoint); rw.side.read(key, p) {
			parts[key] = p
		}
	}
	return parts
}

// Points returns the points of which all shards have recorded their parts, oldest first.
func (rw *Rewinds) Points() [][]*RewindPoint {
	byEpoch := map[uint64][]*RewindPoint{}
	for _, p := range rw.pointParts() {
		byEpoch[p.Epoch] = append(byEpoch[p.Epoch], p)
	}
	maps.DeleteFunc(byEpoch, func(_ uint64, parts []*RewindPoint) bool { return len(parts) != parts[0].Shards })
	return slices.SortedFunc(maps.Values(byEpoch), func(a, b []*RewindPoint) int { return cmp.Compare(a[0].Epoch, b[0].Epoch) })
}

// ReturnTo makes the next epoch delete the points after an epoch, whose results no longer count.
func (rw *Rewinds) ReturnTo(epoch uint64) {
	for key, p := range rw.pointParts() {
		if p.Epoch > epoch {
			rw.side.set(key, nil)
		}
	}
}

// producers is the side record with the producer IDs under which a shard has written.
type producers struct {
	After uint64  `json:"after"` // IDs is complete for all epochs after this epoch
	IDs   []int64 `json:"ids"`
}

// AddProducer records the producer ID of the epoch's transaction. id is negative if the pipeline runs without
// transactions.
func (o *Outcome) AddProducer(id int64) {
	c := o.last
	key := fmt.Sprint(producersPrefix, c.shard)
	var p producers
	switch known := c.side.read(key, &p); {
	case c.switchRecord != nil, slices.Contains(p.IDs, id):
		return
	case id < 0:
		o.setSideRecord(key, nil)
		return
	case !known && c.shard == 0, len(p.IDs) == maxProducers:
		p = producers{After: o.Epoch - 1}
	}
	p.IDs = append(p.IDs, id)
	o.setSideRecord(key, p)
}

// ProducersOf returns the recorded producer IDs of a shard. They are complete for the epochs for which ProducersAfter
// returns IDs.
func (rw *Rewinds) ProducersOf(shard int) []int64 {
	var p producers
	rw.side.read(fmt.Sprint(producersPrefix, shard), &p)
	return p.IDs
}

// ProducersAfter returns the producer IDs of all records that the pipeline has written after an epoch, or nil if they are unknown.
func (rw *Rewinds) ProducersAfter(epoch uint64) (ids []int64) {
	if rw.ProducersOf(0) == nil {
		return nil
	}
	for _, key := range rw.side.keys(producersPrefix) {
		var p producers
		if !rw.side.read(key, &p) || p.After > epoch {
			return nil
		}
		ids = append(ids, p.IDs...)
	}
	return ids
}
