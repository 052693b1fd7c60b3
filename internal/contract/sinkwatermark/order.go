package sinkwatermark

import "hash/crc32"

// Order describes how far the rows of a batch, and later rows, can be behind the writer's watermark.
// Headers of v0.2.0 have the zero value, with which a reader subtracts just its own out_of_order.
type Order struct {
	// OutOfOrder is the writer's setting, which HeaderValue.Watermark and the committed watermark include.
	OutOfOrder int64
	// Disorder is how far the writer's watermark trails the rows of its input. It differs from OutOfOrder if the
	// writer follows another pipeline.
	Disorder int64
	Flags    Flags
	// Time is the column that shows the rows' event time, or the end of their window. Start is the column with the start
	// of their window, if all windows have one length. Either is 0 if the rows have no such column.
	Time, Start Column
}

// Flags are properties of a writer's rows.
type Flags int64

const (
	// NoneLate means that an operator has set late rows aside, so no row follows that is behind the watermark.
	NoneLate Flags = 1 << iota
	// Unshuffled means that the rows come from one split, in its order. Each row can then move a reader's watermark.
	Unshuffled
	// Table means that the rows are a table's changes. They have no event time, so HeaderValue.Time says nothing.
	Table
	// ByRows means that only the rows of topics move the writer's watermark. So no pause of its input takes it past rows that are delayed.
	ByRows
	// Refresh means that the rows of a Table are written again as they were. So a delete among them did not happen at its record's timestamp.
	Refresh
	// Versions means that a Table has every version of a key, and that a delete's record has its event time as timestamp.
	Versions
	// SkippedVersions means that the writer has left out versions of a Table since its last batch.
	SkippedVersions
	// NoBound means that nobody has stated how far the rows can be out of order, so the watermark is a guess.
	NoBound
)

// Column stands for the name of a column.
type Column uint32

// ColumnOf returns the Column of a name, which is 0 for "".
func ColumnOf(name string) Column { return Column(crc32.ChecksumIEEE([]byte(name))) }

// Covers reports whether the writer's watermark holds for a column, apart from a constant shift.
func (o Order) Covers(c Column) bool { return c != 0 && (c == o.Time || c == o.Start) }

// Remaining returns the part of a reader's out_of_order that the writer has not waited for. Unless the watermark
// is known to cover the reader's rows, their disorder can have causes that the writer has never seen.
func (o Order) Remaining(outOfOrder int64, covered bool) int64 {
	switch {
	case !covered:
		return max(0, outOfOrder-o.Disorder)
	case o.Flags&NoneLate != 0:
		return 0
	}
	return max(0, outOfOrder-max(o.OutOfOrder, o.Disorder))
}

func (o Order) append(dst []byte) []byte {
	return appendNumbers(dst, o.OutOfOrder, o.Disorder, int64(o.Flags), int64(o.Time), int64(o.Start))
}

// order returns the zero Order if the fields hold none.
func (f *fields) order() (o Order) {
	var time, start int64
	if !f.numbers(&o.OutOfOrder, &o.Disorder, (*int64)(&o.Flags), &time, &start) || o.OutOfOrder < 0 || o.Disorder < 0 {
		return Order{}
	}
	o.Time, o.Start = Column(time), Column(start)
	return o
}
