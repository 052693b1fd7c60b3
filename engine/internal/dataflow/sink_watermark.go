package dataflow

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// sinkWatermark is the least watermark of all chains, in all shards, that write a topic. It reaches downstream pipelines in the
// watermark headers of record batches, and with each commit. eventtime's split_upstream.go has the readers' side.
//
// A chain's watermark rises only after its rows were appended, and another shard's watermark comes from a committed epoch. So
// no row that is behind the sinkWatermark can follow in the topic, unless that row was out of order in its own split.
type sinkWatermark struct {
	sinks     []*dsl.Node
	inputs    []*sinkInput
	template  sinkwatermark.HeaderValue // the parts of the header that do not change
	elsewhere atomic.Int64              // the least watermark of the other shards
	newest    int64                     // no row of an earlier execution is later

	keepsOrder bool // see plan.Plan.KeepsSplitOrder
	oneSplit   bool // no other split's rows reach the topic
}

// sinkProgress is one chain's part of a sinkWatermark.
type sinkProgress struct {
	chain      *chain
	carries    bool         // the sink writes watermark headers
	unshuffled bool         // readers derive the watermark of its open batches from the rows' times
	newest     atomic.Int64 // the highest event time that the chain has written

	skipsReported int64 // operator.VersionEmitter.SkippedVersions when a header last reported skips
}

// sinkWatermarks holds the sinkWatermark of each topic that an execution writes.
type sinkWatermarks map[sinkwatermark.Target]*sinkWatermark

// carryWatermarks makes the topic sinks of all chains write watermark headers.
func (ex *Execution) carryWatermarks() {
	env := &ex.build.env
	ex.sinkWatermarks = sinkWatermarks{}
	newest := columnar.MinTime
	for _, s := range ex.splits {
		newest = max(newest, s.time.MaxEventTime(), s.time.NewestRow())
	}
	for _, n := range env.Plan.Graph.Nodes {
		if !env.Plan.CarriesWatermark(n) {
			ex.addRewindHeaders(n)
			continue
		}
		target := sinkwatermark.TargetOf(n.Sink.Topic + n.Sink.TopicPrefix)
		if ex.sinkWatermarks[target] == nil {
			ex.sinkWatermarks[target] = &sinkWatermark{newest: newest}
		}
		w := ex.sinkWatermarks[target]
		w.sinks = append(w.sinks, n)
		w.inputs = append(w.inputs, ex.build.sinks[n]...)
	}
	for target, w := range ex.sinkWatermarks {
		w.oneSplit = env.Peers == nil && len(w.inputs) == 1 && !slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return s.chain == w.inputs[0].chain && s.shared != nil })
		w.begin(env, sinkwatermark.Writer{Pipeline: env.Plan.Graph.Name, Target: target})
	}
}

// addRewindHeaders makes a sink without a watermark write headers anyway, if they must warn new readers that a rewind has
// outdated records.
func (ex *Execution) addRewindHeaders(n *dsl.Node) {
	env := &ex.build.env
	stamp := env.RewindStamp(n)
	if stamp == 0 {
		return
	}
	header := env.Plan.EmptyHeader(n)
	header.Rewind = stamp
	for _, in := range ex.build.sinks[n] {
		if sink, able := in.log.(connector.WatermarkSink); able {
			sink.CarryWatermark(func(bool) (sinkwatermark.HeaderValue, bool) { return header, true })
		}
	}
}

func (w *sinkWatermark) begin(env *Env, writer sinkwatermark.Writer) {
	w.template = sinkwatermark.HeaderValue{Writer: writer, Order: env.Plan.OrderOf(w.sinks), Rewind: env.RewindStamp(w.sinks[0])}
	w.keepsOrder = len(w.sinks) == 1 && env.Plan.KeepsSplitOrder(w.sinks[0])
	w.elsewhere.Store(columnar.MaxTime)
	if env.Peers != nil {
		w.elsewhere.Store(columnar.MinTime)
	}
	if env.Peers != nil || w.isTable() {
		w.newest = columnar.MaxTime
	}
	for _, in := range w.inputs {
		in.newest.Store(columnar.MinTime)
		if sink, able := in.log.(connector.WatermarkSink); able {
			sink.CarryWatermark(func(apart bool) (sinkwatermark.HeaderValue, bool) { return w.nextHeader(in, apart) })
			in.carries = true
		}
	}
}

func (w *sinkWatermark) isTable() bool { return w.template.Order.Flags&sinkwatermark.Table != 0 }

// nextHeader is the connector.NextHeader of one chain. A reader can derive the watermark from rows that are in order, so a
// plain copy writes no header and leaves its records as they are. But with a stated on_silence: wait, readers also need the watermark of
// the rows that the pipeline drops.
func (w *sinkWatermark) nextHeader(in *sinkInput, apart bool) (sinkwatermark.HeaderValue, bool) {
	header := w.template
	in.unshuffled = w.keepsOrder && (w.oneSplit || apart) && !in.chain.shuffled
	if in.unshuffled {
		header.Order.Flags |= sinkwatermark.Unshuffled
		header.Order.Disorder = in.chain.disorder.load()
		if header.Order.Disorder == 0 && !in.chain.head.EventTime.StatesWait() && header.Rewind == 0 {
			return header, false
		}
	} else {
		header.Order.Disorder = w.disorder()
	}
	if in.chain.bound.missingAt() != nil {
		header.Order.Flags |= sinkwatermark.NoBound
	}
	if v := in.chain.versions; v != nil && v.SkippedVersions() > in.skipsReported {
		in.skipsReported = v.SkippedVersions()
		header.Order.Flags |= sinkwatermark.SkippedVersions
	}
	reached := (*chain).currentWatermark
	if w.isTable() { // a table's changes wait for the barrier, but its watermark does not
		reached = (*chain).barrierWatermark
	}
	header.Watermark = min(w.local(reached), w.elsewhere.Load())
	return header, true
}

// disorder returns the least disorder of this shard's chains that have had rows.
func (w *sinkWatermark) disorder() int64 {
	least := columnar.MaxTime
	for _, in := range w.inputs {
		least = min(least, in.chain.disorder.known())
	}
	if least == columnar.MaxTime {
		return w.template.Order.Disorder
	}
	return least
}

// local returns the least watermark of this shard's chains, plus this pipeline's out_of_order.
func (w *sinkWatermark) local(of func(*chain) int64) int64 {
	least := columnar.MaxTime
	for _, in := range w.inputs {
		least = min(least, of(in.chain))
	}
	return eventtime.Shift(least, w.template.Order.OutOfOrder)
}

func (c *chain) currentWatermark() int64 {
	return monitor.LeastOpenWatermark([]*monitor.Gauge{c.watermarkGauge})
}

// barrierWatermark returns the chain's watermark at its last barrier, which is what an epoch can commit. A split continues to
// read meanwhile, but an abort would undo that.
func (c *chain) barrierWatermark() int64 { return c.lastBarrier.Load() }

// beforeWrite ends the open record batches when a split's rows begin to be shuffled, since a batch has one watermark header for
// all its rows.
func (s *sinkInput) beforeWrite() error {
	if !s.unshuffled || !s.chain.shuffled {
		return nil
	}
	s.unshuffled = false
	return s.out.Flush()
}

// recordNewest tracks the highest event time that was written, if the sink writes watermark headers.
func (p *sinkProgress) recordNewest(b *columnar.Batch) {
	if p.carries && len(b.EventTime) > 0 {
		p.newest.Store(max(p.newest.Load(), slices.Max(b.EventTime)))
	}
}

// ofShard returns the watermarks of this shard's chains at their last barriers.
func (all sinkWatermarks) ofShard() map[sinkwatermark.Target]int64 {
	watermarks := map[sinkwatermark.Target]int64{}
	for target, w := range all {
		watermarks[target] = w.local((*chain).barrierWatermark)
	}
	return watermarks
}

// hear stores the sink watermarks from the other shards' barriers. A barrier without a target's watermark holds
// nothing back.
func (all sinkWatermarks) hear(others []exchange.Barrier) {
	for target, w := range all {
		least := columnar.MaxTime
		for _, b := range others {
			if at, known := b.SinkWatermarks[target]; known {
				least = min(least, at)
			}
		}
		w.elsewhere.Store(least)
	}
}

// reportSinkWatermarks sets acks.SinkWatermarks and acks.ReleasesReaders. Shard 0 commits the watermarks for all shards.
func (ex *Execution) reportSinkWatermarks(acks *Acks) {
	if ex.build.env.Shard != 0 || ex.build.env.SinkWatermarks == nil {
		return
	}
	acks.SinkWatermarks = map[sinkwatermark.Target]int64{}
	committed := ex.build.env.SinkWatermarks()
	for target, w := range ex.sinkWatermarks {
		now := min(w.local((*chain).barrierWatermark), w.elsewhere.Load())
		acks.SinkWatermarks[target] = now
		was, known := committed[target]
		acks.ReleasesReaders = acks.ReleasesReaders || known && was < min(now, w.awaitedUpTo())
	}
	acks.ReleasesReaders = acks.ReleasesReaders || len(committed) > len(ex.sinkWatermarks)
}

// awaitedUpTo returns the time up to which readers may wait for the watermark: the highest event time that a row with a
// watermark header can have. If only input moves the watermark, it returns MaxTime: readers then follow the watermark all the
// way, and its commits end with the input.
func (w *sinkWatermark) awaitedUpTo() int64 {
	if w.template.Order.Flags&sinkwatermark.ByRows != 0 {
		return columnar.MaxTime
	}
	newest := w.newest
	for _, in := range w.inputs {
		newest = max(newest, in.newest.Load())
	}
	return newest
}
