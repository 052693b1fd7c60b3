package lifecycle

import (
	"fmt"
	"slices"
)

func (d *drawer) drawSources() {
	topics := d.pipeline.endless && !d.oneIn(3)
	for i := range 1 + d.IntN(3) {
		s := source{name: fmt.Sprint("s", i+1), connector: "file", splits: pick(d, 1, 1, 2, 3), table: d.oneIn(5) || i > 0 && d.oneIn(3)}
		if topics && !d.oneIn(5) {
			s.connector, s.history = "topic", s.table && d.oneIn(2)
		}
		switch {
		case s.isReferenceFile():
			s.splits = 1
		case !s.table && !d.pipeline.endless && d.oneIn(15):
			s.connector, s.splits = "generate", 1
		case !s.table:
			s.outOfOrder = d.seconds(0, 2, 5)
		}
		d.pipeline.sources = append(d.pipeline.sources, s)
	}
}

func (d *drawer) drawHistory() {
	d.clock = firstTime
	growing := slices.DeleteFunc(slices.Clone(d.pipeline.sources), func(s source) bool { return s.table && d.oneIn(2) })
	d.history = history{d.drawPiece(d.pipeline.sources, 4)}
	if d.pipeline.tied {
		return
	}
	for range pick(d, 0, 1, 1, 2, 2, 3) {
		d.drawInterlude()
		d.history = append(d.history, d.drawPiece(growing, 0))
	}
	if d.oneIn(2) {
		d.drawInterlude()
	}
	if d.pipeline.endless && !slices.ContainsFunc(d.pipeline.sources, func(s source) bool { return s.connector == "topic" }) && !d.oneIn(3) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), history{run{}, follow{}}...)
	}
}

func (d *drawer) step() int { return 1 + d.IntN(pick(d, 8, 16, 40)) }

// drawInterlude draws what happens between two arrivals.
func (d *drawer) drawInterlude() {
	d.history = append(d.history, pick(d, []history{
		{run{}}, {run{}}, {run{}}, {run{}},
		{stop{d.step()}},
		{run{}, stop{d.step()}},
		{run{}, wipe{}},
		{recess{d.step(), d.oneIn(2)}},
		{crash{d.step(), d.oneIn(2)}},
		{crash{d.step(), d.oneIn(2)}, run{}},
		{crash{d.step(), false}, wipe{}, crash{d.step(), d.oneIn(2)}},
		{freeze{d.step(), d.oneIn(2)}},
		{freeze{d.step(), d.oneIn(2)}, wake{}},
	}...)...)
}

// drawPiece draws rows of few keys, many of them at equal times and some out of order.
func (d *drawer) drawPiece(sources []source, least int) (piece arrive) {
	var order []source
	for _, s := range sources {
		if s.connector != "generate" {
			order = append(order, slices.Repeat([]source{s}, least+d.IntN(9))...)
		}
	}
	d.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, s := range order {
		key := d.IntN(d.keys)
		r := record{source: s.name, values: values{
			"k": string(rune('a' + key)), "g": pick[any](d, "a", "b", "b", "x", nil), "v": pick[any](d, d.Int64N(10), d.Int64N(10), d.Int64N(4), nil),
		}}
		if s.table {
			d.clock += second // later than any row that may have been joined with the table
			r.time, r.split, r.deletes = d.clock, key%s.splits, d.oneIn(5)
			r.truncates = s.connector == "journal" && d.oneIn(8)
		} else {
			d.clock, d.ids = d.clock+d.seconds(0, 0, 0, 1, 1, 2, 3, 8), d.ids+1
			r.time, r.split = d.clock-d.seconds(0, 0, 0, 0, 0, 0, 0, 1, 3, 6, 25), d.IntN(s.splits)
			r.values["id"], r.values["xs"] = d.ids, []any{d.Int64N(4), d.Int64N(4)}[:d.IntN(3)]
		}
		r.values["at"] = timestamp(r.time)
		piece = append(piece, r)
	}
	return piece
}

func (d *drawer) drawLoss() {
	var losses []history
	for _, s := range d.pipeline.sources {
		switch {
		case s.isReferenceFile():
			losses = append(losses, history{emptyReference(s.name)})
		case d.history.version() != nil: // a rebuild would not repeat the edits, nor find what retention has deleted
		case s.connector == "topic" && d.oneIn(2):
			losses = append(losses, history{retentionGap(s.name)})
		default:
			loss := changelogLoss{partition: d.IntN(d.pipeline.statePartitions)}
			losses = append(losses, history{loss}, history{run{}, wipe{}, loss}, history{loss, wipe{}})
		}
	}
	if len(losses) > 0 && d.oneIn(4) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), pick(d, losses...)...)
	}
}
