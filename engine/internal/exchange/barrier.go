package exchange

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// Barrier is the last message that a shard sends to every shard in an epoch of a distributed pipeline. Watermarks travel
// between shards only in barriers, so their cost does not depend on the number of partitions.
type Barrier struct {
	Flags          Flags
	Fronts         []Front             // by hop
	Times          []eventtime.Summary // by source
	Tallies        []Tally             // one for each node with an on_error.max_rate; another version may have other such nodes
	Truncations    []TruncatedHop
	SinkWatermarks map[sinkwatermark.Target]int64
}

// Flags describes the state of the shard that sends a barrier; see docs/internals/shards.md.
type Flags uint8

// The flags.
const (
	Unfinished Flags = 1 << iota // a task has results left for further epochs, so no shard may read a source
	Throttled                    // an outbox is full
	Crowded                      // the shard's input was too much for one epoch, so the senders should send less
	Draining                     // the shard has stopped reading sources for a change of layout, and the others should too
	Quiet                        // the shard is draining, and has sent nothing new
	Ticking                      // the shard's watermarks may follow the clock without a further barrier
	Recounting                   // rows wait for a lookup's table for longer than usual, so whole epochs are counted again
)

// Front is the progress of the senders of a hop: their least watermark, and whether all have loaded their sources.
type Front struct {
	Watermark int64 `json:"watermark"`
	Loaded    bool  `json:"loaded,omitempty"` // see Sender.Barrier
}

// Behind returns the progress that both f and o have made: the minimum of each field.
func (f Front) Behind(o Front) Front {
	return Front{min(f.Watermark, o.Watermark), f.Loaded && o.Loaded}
}

// Ahead returns the progress that f or o has made: the maximum of each field.
func (f Front) Ahead(o Front) Front {
	return Front{max(f.Watermark, o.Watermark), f.Loaded || o.Loaded}
}

// Complete is the Front of a hop without senders. It holds nothing back.
var Complete = Front{columnar.MaxTime, true}

// Tally counts the rows that have reached a node in a shard, and the rows that have failed there.
type Tally struct {
	Node         int64 // a hash of the node's name
	Rows, Failed int64
}

// Barrier.SinkWatermarks are encoded as tallies whose Node is sinkTallies or lower.
const sinkTallies = -1 << 32

func (b *Barrier) addTally(t Tally) {
	if t.Node > sinkTallies {
		b.Tallies = append(b.Tallies, t)
		return
	}
	if b.SinkWatermarks == nil {
		b.SinkWatermarks = map[sinkwatermark.Target]int64{}
	}
	b.SinkWatermarks[sinkwatermark.Target(sinkTallies-t.Node)] = t.Rows
}

// TruncatedHop asks the tasks at the end of a hop to empty their table, after the epoch's rows.
type TruncatedHop struct {
	Hop  int
	At   int64
	Step *reread.Step // see Truncation
}

// Append encodes the barrier: the flags, and then all numbers as varints. A truncation with a step has
// the complement of its hop, and ends with the length and the JSON of the step.
func (b *Barrier) Append(dst []byte) []byte {
	dst = append(dst, byte(b.Flags))
	put := func(numbers ...int64) {
		for _, n := range numbers {
			dst = binary.AppendVarint(dst, n)
		}
	}
	for _, f := range b.Fronts {
		if f.Loaded {
			put(f.Watermark, 1)
		} else {
			put(f.Watermark, 0)
		}
	}
	for _, t := range b.Times {
		put(t.Active, t.Skew, t.Highest, t.Seen)
	}
	put(int64(len(b.Tallies) + len(b.SinkWatermarks)))
	for _, target := range slices.Sorted(maps.Keys(b.SinkWatermarks)) {
		put(sinkTallies-int64(target), b.SinkWatermarks[target], 0)
	}
	for _, t := range b.Tallies {
		put(t.Node, t.Rows, t.Failed)
	}
	for _, t := range b.Truncations {
		if t.Step == nil {
			put(int64(t.Hop), t.At)
			continue
		}
		step, _ := json.Marshal(t.Step) // it holds only strings and numbers
		put(^int64(t.Hop), t.At, int64(len(step)))
		dst = append(dst, step...)
	}
	return dst
}

var errBarrier = errors.New("a barrier does not fit this pipeline")

// ReadBarrier decodes the barrier of a pipeline with that many hops and sources.
func ReadBarrier(src []byte, hops, sources int) (b Barrier, err error) {
	if len(src) == 0 {
		return b, errBarrier
	}
	b.Flags, src = Flags(src[0]), src[1:]
	next := func() int64 {
		v, n := binary.Varint(src)
		if n <= 0 {
			src, err = nil, errBarrier
			return 0
		}
		src = src[n:]
		return v
	}
	b.Fronts, b.Times = make([]Front, hops), make([]eventtime.Summary, sources)
	for i := range b.Fronts {
		b.Fronts[i] = Front{next(), next() == 1}
	}
	for i := range b.Times {
		b.Times[i] = eventtime.Summary{Active: next(), Skew: next(), Highest: next(), Seen: next()}
	}
	for n := next(); n > 0 && err == nil; n-- {
		b.addTally(Tally{next(), next(), next()})
	}
	for len(src) > 0 {
		hop, at := next(), next()
		var step *reread.Step
		if hop < 0 {
			size := next()
			if size < 0 || size > int64(len(src)) || json.Unmarshal(src[:size], &step) != nil {
				return b, errBarrier
			}
			hop, src = ^hop, src[size:]
		}
		if hop >= int64(hops) {
			return b, errBarrier
		}
		b.Truncations = append(b.Truncations, TruncatedHop{int(hop), at, step})
	}
	return b, err
}
