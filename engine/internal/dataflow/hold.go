package dataflow

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// stalledWriter is how long at least a source that follows the clock waits for a writer whose watermark stands still.
// It exceeds the default of event_time.idle, for which the writer may wait itself.
const stalledWriter = time.Minute

// writerHold keeps a split's watermark at that of the pipeline which writes its topic (ADR 5).
//
//  1. Of a tagged batch only the first row moves the watermark: to the writer's, in the reader's time column. That
//     needs no state. The split subtracts only the part of its out_of_order that the writer has not waited for.
//  2. A split that has caught up follows the writer's committed watermark in the same way.
//  3. Neither takes it further than its own rows would: the writer may have dropped the rows that moved its watermark.
//     But with on_silence: wait nothing else would close its results, so a quiet split goes on; see mayPassOwnRows.
//  4. Until it is there, the split is held, and not idle. So no clock closes results whose rows the writer still has.
//  5. Rows that are untagged, or still in the order of the writer's input, each move the watermark themselves.
type writerHold struct {
	reader  connector.WatermarkReader
	writers *topicWriters        // nil in a backfill, or if the end of input ends the hold
	column  sinkwatermark.Column // of the reader's event time; 0 if that is an expression
	table   bool                 // the reader joins with a table

	sinkwatermark.Hold // without Newest and Ahead, which the clock has

	untagged bool      // the split has had such a row
	shuffled bool      // the split has had a row that rule 1 applies to
	taggedAt time.Time // when the last tag was read
	stall    stall
}

// stall is a time in which a writer's watermark has not moved.
type stall struct {
	since     time.Time
	watermark int64
	newest    int64 // the split's highest event time at its start
}

// newWriterHold returns nil unless a source's reader can have tags that concern it.
func newWriterHold(p *plan.Plan, n *dsl.Node, r connectors.Reader) *writerHold {
	reader, tagged := r.(connector.WatermarkReader)
	if !tagged || n.EventTime == nil || byArrival(n) || p.IsTableSource(n) && !awaitsTable(p, n) {
		return nil
	}
	return &writerHold{reader: reader, column: sinkwatermark.ColumnOf(n.EventTime.Field), table: p.Tables[n]}
}

// followWriters gives a split its writerHold, if it has one.
func (b *Builder) followWriters(t *splitTask, at Split) {
	n := t.node
	h := newWriterHold(b.env.Plan, n, t.reader)
	if h == nil {
		return
	}
	endsForGood := b.env.Plan.Temporary && n.Source.Bounded
	if source, live := at.Source.(connector.WatermarkSource); live && !endsForGood && b.writers[n] == nil {
		b.writers[n] = &topicWriters{source: source, wakeup: wait.NewSignal(), byName: map[sinkwatermark.Writer]*topicWriter{}}
	}
	h.writers, t.clock.hold = b.writers[n], h
	if at.Hold.Pipeline != "" {
		h.Hold = at.Hold
		t.clock.maxEvent, t.clock.disorder = at.Hold.Newest, h.disorder(t.clock.outOfOrder)
	}
}

// heeds reports whether a tag concerns the reader. A delete may have no time, so a table cannot measure a shift.
func (h *writerHold) heeds(tag *sinkwatermark.Tag) bool {
	if h.table {
		return h.column != 0 && tag.Order.Time == h.column
	}
	return tag.Order.Flags&sinkwatermark.Table == 0
}

// disorder returns how far the split's watermark trails the rows, given its source's out_of_order.
func (h *writerHold) disorder(outOfOrder int64) int64 {
	if h.table {
		return 0
	}
	return h.Order.Disorder + h.Order.Remaining(outOfOrder, !h.Mixed && h.Order.Covers(h.column))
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

// shifted converts a writer's watermark to the reader's time column. A join whose table has no change yet has a watermark
// near operators.SinceEver. That counts as none, or else a reader would commit it, and take it for a snapshot's.
func shifted(watermark, shift int64) int64 {
	switch {
	case watermark < operators.SinceEver/2:
		return columnar.MinTime
	case shift < 0:
		return eventtime.Sub(watermark, -shift)
	}
	return eventtime.Add(watermark, shift)
}

// observeRows is observe for the rows [from, to) of b, which may be tagged. reached has how far each row would take an untagged split.
func (c *splitClock) observeRows(b *columnar.Batch, reached []int64, from, to int) {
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
		if !c.hold.heeds(&batch.Tag) {
			first = end
		}
		c.observeUntagged(reached[from:first], b.Before[from:first])
		if first < end {
			c.observeTagged(batch, b, reached, first, end)
		}
		from = end
	}
	c.observeUntagged(reached[from:to], b.Before[from:to])
}

// observeUntagged is observe for rows of which no writer tells anything.
func (c *splitClock) observeUntagged(reached, before []int64) {
	if h := c.hold; h != nil && len(reached) > 0 {
		h.untagged, h.Mixed = true, h.Pipeline != ""
		c.disorder = c.outOfOrder
	}
	c.observe(reached, before)
}

// observeTagged is observeRows within one tagged batch.
func (c *splitClock) observeTagged(batch *sinkwatermark.Batch, b *columnar.Batch, reached []int64, from, to int) {
	h := c.hold
	h.Mixed = h.Mixed || h.untagged || h.Pipeline != "" && h.Writer != batch.Writer
	h.Writer, h.Order = batch.Writer, batch.Order
	c.disorder = h.disorder(c.outOfOrder)
	begins := b.Pos.Offset[from] == batch.First
	if begins && !h.table {
		h.Shift = b.EventTime[from] - batch.Time
	}
	h.Behind = b.EventTime[to-1] < c.ofWriter(batch.Watermark)
	if batch.Order.Flags&sinkwatermark.Unshuffled != 0 {
		c.observe(reached[from:to], b.Before[from:to])
		return
	}
	h.shuffled = true
	b.Before[from] = c.watermark
	if begins {
		c.followTo(batch.Watermark, reached[from])
	}
	for i := from + 1; i < to; i++ {
		b.Before[i] = c.watermark
	}
	c.maxEvent = max(c.maxEvent, slices.Max(reached[from:to]))
	c.wake()
}

// ofWriter converts the watermark of a tag or of a commit to the split's.
func (c *splitClock) ofWriter(watermark int64) int64 {
	h := c.hold
	return shifted(watermark, h.Shift+h.Order.Disorder-h.Order.OutOfOrder-c.disorder)
}

// followTo follows the watermark of a tag or of a commit, as far as a row with an event time allows.
func (c *splitClock) followTo(watermark, row int64) {
	c.raise(min(c.ofWriter(watermark), eventtime.Sub(row, c.disorder)))
}

// held reports whether the split's own rows would have taken its watermark further.
func (c *splitClock) held() bool {
	return c.hold != nil && c.hold.Pipeline != "" && eventtime.Sub(c.maxEvent, c.disorder) > c.watermark
}

// committedHold returns what a later execution must know besides the watermark.
func (c *splitClock) committedHold() (h sinkwatermark.Hold) {
	if c.hold != nil && c.hold.Pipeline != "" {
		h = c.hold.Hold
		h.Newest = c.maxEvent
	}
	h.Ahead = c.committedAhead()
	return h
}

// noteTags takes those of a read, before the split's position moves past them.
func (s *splitTask) noteTags() {
	h := s.clock.hold
	if h == nil || h.writers == nil {
		return
	}
	for _, batch := range h.tagged() {
		if !h.heeds(&batch.Tag) {
			continue
		}
		h.taggedAt = time.Now()
		a := h.writers.saw(batch.Tag, h.taggedAt)
		if a.appliesTo(s.split.Partition, s.position) && max(batch.Watermark, batch.Time) < eventtime.Sub(a.watermark, max(s.clock.outOfOrder, batch.Order.OutOfOrder)) {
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
		s.passOwnRows(now)
		return
	}
	a := h.writers.latest(h.Writer, 0)
	if !a.appliesTo(s.split.Partition, s.position) {
		return
	}
	if a.asked.After(h.taggedAt) { // a writer's watermark falls when it is rewound, or gets new files
		c.followTo(a.watermark, c.maxEvent)
	}
	switch {
	case c.idle == 0 || s.node.EventTime.Waits:
	case h.stall.since.IsZero() || h.stall.watermark != a.watermark:
		h.stall = stall{now, a.watermark, c.maxEvent}
	case a.asked.Sub(h.stall.since) >= max(c.idle, stalledWriter):
		from := c.watermark
		c.raise(eventtime.Sub(h.stall.newest, c.disorder))
		s.noteAdvance(from)
		h.stall = stall{}
	}
}

// passOwnRows advances a split to the writer's committed watermark, if it may. Until it has been quiet for a while, it
// goes only as far as another split of its source has come. That spares each pipeline of a chain the wait for event_time.idle.
func (s *splitTask) passOwnRows(now time.Time) {
	c, h := s.clock, s.clock.hold
	if !s.node.EventTime.Waits || c.atEndSince.IsZero() || !h.mayPassOwnRows() {
		return
	}
	limit, maxAge := s.splitProgress.highest(), time.Duration(0)
	if limit <= c.watermark {
		maxAge = askQuietEvery
	}
	if c.quiet >= askQuietEvery {
		limit = columnar.MaxTime
	}
	if limit <= c.watermark {
		return
	}
	a := h.writers.latest(h.Writer, maxAge)
	if !a.appliesTo(s.split.Partition, s.position) || !a.asked.After(h.taggedAt) || a.watermark == columnar.MaxTime {
		return
	}
	// A watermark in the future can come from a misdated row, which the writer has dropped for that very reason.
	if to := min(c.ofWriter(a.watermark), limit); h.Order.Flags&sinkwatermark.NoneLate != 0 || to <= now.UnixMicro() {
		c.raise(to)
	}
}

// mayPassOwnRows reports whether the split's next rows will be in time for the writer's watermark, as far as they would
// be in one pipeline. They will not if the writer selects a kind of rows that is always later than its other input.
func (h *writerHold) mayPassOwnRows() bool {
	if h.Mixed || !h.Order.Covers(h.column) {
		return false
	}
	return h.Order.Flags&sinkwatermark.NoneLate != 0 || h.Order.Flags&sinkwatermark.ByRows != 0 && !h.Behind
}

// askWriter advances a held split at the end of bounded input, or its results would stay provisional. They do if that fails.
func (s *splitTask) askWriter(ctx context.Context) error {
	h := s.clock.hold
	if !s.clock.held() || h.writers == nil {
		return nil
	}
	if a, _ := h.writers.ask(ctx, h.Writer); a.appliesTo(s.split.Partition, s.position) {
		s.clock.followTo(a.watermark, s.clock.maxEvent)
	}
	return s.sendWatermark()
}
