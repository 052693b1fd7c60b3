package committed

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// This file stores the timeIndex of each partition. The entries of an index change once a minute, and are stored as a
// side record. The end of an index changes with every row, and is stored in Record.Highest. Rows that were read
// without an index are bounded by the committed watermark instead.

// indexRecord is the side record of a timeIndex.
type indexRecord struct {
	TopicID   string `json:"topic_id,omitempty"`
	EventTime string `json:"event_time"` // see eventTimeHash
	// Deltas has the offset and the time of each entry, as differences from the previous entry.
	Deltas [][2]int64 `json:"deltas,omitempty"`
}

const indexKind = "index"

func indexKey(tp client.TopicPartition) string { return indexKind + "/" + tp.String() }

// HighestBefore returns an upper bound of the event times of the rows that the pipeline has read from a
// partition before an offset. It is MinTime if there were none.
func (ps *Positions) HighestBefore(source *dsl.Node, tp client.TopicPartition, offset int64) (t int64, known bool) {
	t = ps.indexOf(source, tp).highestBefore(offset)
	if offset > 0 {
		t = max(t, ps.highestRemoved(source, tp))
	}
	return t, t != unknownTime
}

// Newest returns an upper bound of the event times that a split has had, or nil if none is known.
func (ps *Positions) Newest(source *dsl.Node, split string) *int64 {
	tp, isTopic := ps.topics.splits[SplitKey{source.Name, split}]
	if !isTopic || !ps.plan.Indexed(source) {
		return nil
	}
	if t := ps.indexOf(source, tp).end.Highest; t != unknownTime {
		return &t
	}
	return nil
}

// OffsetBelow returns the highest known offset before which every row has an event time below t, or 0.
func (ps *Positions) OffsetBelow(source *dsl.Node, tp client.TopicPartition, t int64) int64 {
	return ps.indexOf(source, tp).offsetBelow(t)
}

// indexOf returns the index of a partition, as of the last epoch.
func (ps *Positions) indexOf(source *dsl.Node, tp client.TopicPartition) timeIndex {
	if x, extended := ps.indexes[tp]; extended {
		return x
	}
	var r indexRecord
	recorded := ps.side.read(indexKey(tp), &r) && (r.TopicID == "" || cmp.Or(ps.topics.id(tp.Topic), r.TopicID) == r.TopicID)
	at, read := ps.loaded.Position(tp)
	if !read { // the group's offset counts, unless it is left from an earlier time when the pipeline read this topic
		at = ps.At(source, tp.String())
		read = at.Position != nil && (recorded || at.Watermark != columnar.MinTime)
	}
	offset, _ := at.Offset()
	x := emptyIndex()
	if !read {
		return x
	}
	edited := recorded && r.EventTime != eventTimeHash(source)
	if recorded && !edited {
		x = r.index(ps.loaded.Highest[tp.String()])
	}
	if first := ps.origins[tp.String()].First; first > 0 && x.end.Offset == 0 {
		x.end.Offset = first
		x.entries = []indexEntry{x.end}
	}
	if offset <= x.end.Offset {
		return x.movedTo(offset)
	}
	bound := ps.impliedBy(source, at)
	if edited {
		bound = unknownTime
	}
	if bound == unknownTime && x.end.Highest != unknownTime { // add an entry, so that no later watermark is taken as the bound of these rows
		x.entries = append(x.entries, indexEntry{offset, bound})
	}
	x.end = indexEntry{offset, max(x.end.Highest, bound)}
	return x
}

// index decodes the record. end is the partition's entry in Record.Highest, or the zero value.
func (r *indexRecord) index(end indexEntry) timeIndex {
	x := emptyIndex()
	var last indexEntry
	for _, d := range r.Deltas {
		last = indexEntry{last.Offset + d[0], last.Highest + d[1]}
		x.entries, x.end = append(x.entries, last), last
	}
	if end.Offset > x.end.Offset {
		x.end = indexEntry{end.Offset, max(end.Highest, x.end.Highest)}
	}
	return x
}

// impliedBy returns the upper bound of a split's event times that follows from its committed watermark and its
// sinkwatermark.Hold.
func (ps *Positions) impliedBy(source *dsl.Node, at SplitState) int64 {
	return max(ps.impliedByWatermark(source, at.Watermark), at.Hold.Highest())
}

func (ps *Positions) impliedByWatermark(source *dsl.Node, watermark int64) int64 {
	switch {
	case source.EventTime == nil || watermark == columnar.MinTime:
		return unknownTime
	case !ps.plan.Tables[source]:
		return eventtime.Add(watermark, source.EventTime.OutOfOrder.Microseconds())
	case watermark < operator.SinceEver: // the table is still reading its snapshot
		return watermark + operator.Ever
	}
	return watermark
}

// eventTimeHash returns a hash of what decides the event time of a source's rows, and of nothing else.
func eventTimeHash(source *dsl.Node) string {
	t := source.EventTime
	switch {
	case t == nil:
		return "none"
	case t.Arrival:
		return "arrival"
	}
	return digest(func(w io.Writer) {
		columns := []string{t.Field}
		if t.Field == "" {
			columns = t.Program.Columns()
			fmt.Fprintf(w, "%q in %q\n", t.Program.Canonical(), t.Program.Zone())
		}
		for _, name := range columns {
			describeTimeColumn(w, source, source.Schema.Index(name))
		}
	})
}

func describeTimeColumn(w io.Writer, source *dsl.Node, i int) {
	if r := source.Record; r != nil && i >= len(source.Source.Schema.Columns) {
		p := r.Programs[i-len(source.Source.Schema.Columns)]
		fmt.Fprintf(w, "record %q in %q\n", p.Canonical(), p.Zone())
		return
	}
	column := source.Schema.Columns[i]
	fmt.Fprintf(w, "column %q %q\n", column.Name, column.Path())
	if column.Type.Kind == columnar.Timestamp {
		fmt.Fprintf(w, "%s in %q\n", column.Type.Unit, source.FormatZone())
	}
}

// AddIndexUpdate stores the event times of the rows that the epoch has read from a split, for AddEpoch to add to the
// index. It does nothing if read is nil.
func (o *Outcome) AddIndexUpdate(source *dsl.Node, split string, read *eventtime.IndexUpdate) {
	if read != nil {
		o.indexUpdates[SplitKey{source.Name, split}] = read
	}
}

// addIndexes extends the index of each partition to the partition's new position, and returns the ends of the indexes.
func (o *Outcome) addIndexes() map[string]indexEntry {
	c, ends := o.last, map[string]indexEntry{}
	o.positions.indexes = make(map[client.TopicPartition]timeIndex, len(c.Positions.indexes))
	for _, f := range c.plan.Sources {
		for k, tp := range c.Topics.splits {
			if k.Source != f.Head.Name || plan.HasIntake(f.Head) || c.plan.Temporary {
				continue
			}
			if offset, has := o.position(k).Offset(); has {
				o.positions.indexes[tp] = o.addIndex(f.Head, k, offset)
				if c.plan.Indexed(f.Head) {
					ends[tp.String()] = o.positions.indexes[tp].end
				}
			}
		}
	}
	return ends
}

func (o *Outcome) addIndex(source *dsl.Node, k SplitKey, offset int64) timeIndex {
	c, tp := o.last, o.last.Topics.splits[k]
	began, _ := c.Positions.splits[k].Offset() // it differs from the index's end after a seek
	was := c.Positions.indexOf(source, tp)
	x := was.movedTo(began)
	if read := o.indexUpdates[k]; read != nil {
		x = x.extended(read, c.plan.Graph.Zone)
	} else if !c.plan.Indexed(source) && offset > began {
		x.end.Highest = c.Positions.impliedBy(source, o.position(k))
	}
	x = x.movedTo(offset)
	if _, written := c.Positions.indexes[tp]; written && slices.Equal(x.entries, was.entries) {
		return x
	}
	o.setSideRecord(indexKey(tp), c.Positions.indexRecord(source, tp, x))
	return x
}

func (ps *Positions) indexRecord(source *dsl.Node, tp client.TopicPartition, x timeIndex) indexRecord {
	r := indexRecord{TopicID: ps.topics.id(tp.Topic), EventTime: eventTimeHash(source)}
	var last indexEntry
	for _, e := range x.entries {
		r.Deltas, last = append(r.Deltas, [2]int64{e.Offset - last.Offset, e.Highest - last.Highest}), e
	}
	return r
}

// Reindex makes the next epoch record the index that a backfill has built for a partition, if the partition's own index
// has unknown event times. The backfill must have read all of the partition's rows again. Without this, an edit of
// event_time would leave the times unknown for good.
func (ps *Positions) Reindex(source *dsl.Node, tp client.TopicPartition, backfill *Positions) {
	x, read := backfill.indexes[tp]
	if !read || !ps.plan.Indexed(source) || ps.indexOf(source, tp).end != (indexEntry{x.end.Offset, unknownTime}) {
		return
	}
	ps.side.set(indexKey(tp), ps.indexRecord(source, tp, x))
	ps.indexes = maps.Collect(maps.All(ps.indexes))
	ps.indexes[tp] = x
}
