package dataflow

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// stalledWriter is how long at least a source that follows the clock waits for a writer whose watermark stands still.
// It exceeds the default of event_time.idle, for which the writer may wait itself.
const stalledWriter = time.Minute

// writerHold keeps a split's watermark behind that of the pipeline which writes its topic (ADR 5).
//
//  1. Of a tagged batch only the first row moves the watermark: to its own time, less its lead over the writer's
//     watermark. That needs no state, and works for any time column that runs parallel to the writer's.
//  2. A split that has caught up follows the writer's committed watermark, as far as its own rows would have taken it.
//  3. Until it is there, the split is held, and not idle. So no clock closes results whose rows the writer still has.
type writerHold struct {
	reader  connector.WatermarkReader
	writers *topicWriters // nil in a backfill, or if the end of input ends the hold

	writer   sinkwatermark.Writer // of the last tag
	shift    int64                // see sinkwatermark.Hold
	taggedAt time.Time            // when that was read
	stall    stall
}

// stall is a time in which a writer's watermark has not moved.
type stall struct {
	since     time.Time
	watermark int64
	newest    int64 // the split's highest event time at its start
}

// followWriters gives a stream's split a writerHold, if it can have tags.
func (b *Builder) followWriters(t *splitTask, at Split) {
	n := t.node
	reader, tagged := t.reader.(connector.WatermarkReader)
	if !tagged || n.EventTime == nil || byArrival(n) || b.env.Plan.IsTableSource(n) {
		return
	}
	endsForGood := b.env.Plan.Temporary && n.Source.Bounded
	if source, live := at.Source.(connector.WatermarkSource); live && !endsForGood && b.writers[n] == nil {
		b.writers[n] = &topicWriters{source: source, wakeup: wait.NewSignal(), byName: map[sinkwatermark.Writer]*topicWriter{}}
	}
	t.clock.hold = &writerHold{reader: reader, writers: b.writers[n], writer: at.Hold.Writer, shift: at.Hold.Shift}
	if at.Hold.Pipeline != "" {
		t.clock.maxEvent = at.Hold.Newest
	}
}

// tagged returns the tagged batches of the last read. It accepts a nil receiver.
func (h *writerHold) tagged() []sinkwatermark.Batch {
	if h == nil {
		return nil
	}
	return h.reader.Tagged()
}

// findBatch returns the first of some batches that does not end before an offset, or nil.
func findBatch(batches []sinkwatermark.Batch, offset int64) *sinkwatermark.Batch {
	if i := sort.Search(len(batches), func(i int) bool { return batches[i].Last >= offset }); i < len(batches) {
		return &batches[i]
	}
	return nil
}

// timeReached returns the event time to which a row with the time t takes its split, given the tagged batches.
func timeReached(batches []sinkwatermark.Batch, b *columnar.Batch, row int, t int64) int64 {
	if len(batches) == 0 {
		return t
	}
	offset := b.Pos.Offset[row]
	switch batch := findBatch(batches, offset); {
	case batch == nil || offset < batch.First:
		return t
	case offset == batch.First:
		return min(t, shifted(batch.Watermark, t-batch.Time))
	}
	return columnar.MinTime
}

// shifted converts a writer's watermark to the reader's time column.
func shifted(watermark, shift int64) int64 {
	switch {
	case watermark == columnar.MinTime:
		return watermark
	case shift < 0:
		return eventtime.Sub(watermark, -shift)
	}
	return eventtime.Add(watermark, shift)
}

// observeRows is observe for the rows [from, to) of b, which may be tagged.
func (c *splitClock) observeRows(b *columnar.Batch, from, to int) {
	batches := c.hold.tagged()
	for len(batches) > 0 && from < to {
		offsets := b.Pos.Offset[:to]
		batch := findBatch(batches, offsets[from])
		if batch == nil {
			break
		}
		untagged, _ := slices.BinarySearch(offsets[from:], batch.First)
		all, _ := slices.BinarySearch(offsets[from:], batch.Last+1)
		first, end := from+untagged, from+all
		c.observe(b.EventTime[from:first], b.Before[from:first])
		if first < end {
			c.observeTagged(batch, b, first, end)
		}
		from = end
	}
	c.observe(b.EventTime[from:to], b.Before[from:to])
}

// observeTagged is observeRows within one tagged batch.
func (c *splitClock) observeTagged(batch *sinkwatermark.Batch, b *columnar.Batch, from, to int) {
	b.Before[from] = c.watermark
	c.hold.writer = batch.Writer
	if b.Pos.Offset[from] == batch.First {
		t := b.EventTime[from]
		c.hold.shift = t - batch.Time
		c.raise(eventtime.Sub(timeReached(c.hold.tagged(), b, from, t), c.outOfOrder))
	}
	for i := from + 1; i < to; i++ {
		b.Before[i] = c.watermark
	}
	c.maxEvent = max(c.maxEvent, slices.Max(b.EventTime[from:to]))
	c.wake()
}

// held reports whether the split's own rows would have taken its watermark further.
func (c *splitClock) held() bool {
	return c.hold != nil && eventtime.Sub(c.maxEvent, c.outOfOrder) > c.watermark
}

// committedHold returns what a later execution must know to end the hold.
func (c *splitClock) committedHold() sinkwatermark.Hold {
	if !c.held() {
		return sinkwatermark.Hold{}
	}
	return sinkwatermark.Hold{Writer: c.hold.writer, Newest: c.maxEvent, Shift: c.hold.shift}
}

// noteTags takes those of a read, before the split's position moves past them.
func (s *splitTask) noteTags() {
	h := s.clock.hold
	if h == nil || h.writers == nil {
		return
	}
	for _, batch := range h.tagged() {
		h.taggedAt = time.Now()
		a := h.writers.saw(batch.Tag, h.taggedAt)
		if a.appliesTo(s.split.Partition, s.position) && max(batch.Watermark, batch.Time) < eventtime.Sub(a.watermark, s.clock.outOfOrder) {
			s.chain.late.rewound = batch.Pipeline
		}
	}
}

// followWriter advances a held split after a read.
func (s *splitTask) followWriter(now time.Time) {
	c, h := s.clock, s.clock.hold
	if h == nil || h.writers == nil {
		return
	}
	if !c.held() {
		h.stall = stall{}
		return
	}
	a := h.writers.latest(h.writer)
	if !a.appliesTo(s.split.Partition, s.position) {
		return
	}
	if a.asked.After(h.taggedAt) { // a writer's watermark falls when it is rewound, or gets new files
		c.releaseTo(a.watermark)
	}
	switch {
	case c.idle == 0 || s.node.EventTime.Waits:
	case h.stall.since.IsZero() || h.stall.watermark != a.watermark:
		h.stall = stall{now, a.watermark, c.maxEvent}
	case a.asked.Sub(h.stall.since) >= max(c.idle, stalledWriter):
		from := c.watermark
		c.raise(eventtime.Sub(h.stall.newest, c.outOfOrder))
		s.noteAdvance(from)
		h.stall = stall{}
	}
}

// askWriter advances a held split at the end of bounded input, or its results would stay provisional. They do if that fails.
func (s *splitTask) askWriter(ctx context.Context) error {
	h := s.clock.hold
	if !s.clock.held() || h.writers == nil {
		return nil
	}
	if a, _ := h.writers.ask(ctx, h.writer); a.appliesTo(s.split.Partition, s.position) {
		s.clock.releaseTo(a.watermark)
	}
	return s.sendWatermark()
}

// releaseTo follows the writer's committed watermark.
func (c *splitClock) releaseTo(watermark int64) {
	c.raise(eventtime.Sub(min(shifted(watermark, c.hold.shift), c.maxEvent), c.outOfOrder))
}
