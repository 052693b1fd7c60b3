package sinkwatermark

import (
	"fmt"
	"math"
	"strings"
)

// Hold is what a reader commits of a partition whose watermark does not follow from its rows alone. It is zero for any other.
type Hold struct {
	Writer       // of the last watermark header; if the partition has had none, the fields up to Ahead are zero
	Newest int64 // the highest event time of the partition's rows, apart from Ahead
	Shift  int64 // a row's event time for the reader, less that for the writer
	Order  Order // of the last watermark header
	Mixed  bool  // the partition has also had the records of another producer
	Behind bool  // its last rows were behind the watermark in their header

	Ahead Ahead
}

// Ahead sums up a partition's rows whose event time was later than their record's timestamp. Zero means none.
type Ahead struct {
	Newest int64 // their highest event time
	Since  int64 // the record's timestamp from which on all rows were far ahead
}

// Highest returns the highest event time of the rows that the hold knows of, or math.MinInt64.
func (h Hold) Highest() int64 {
	highest := int64(math.MinInt64)
	if h.Pipeline != "" {
		highest = h.Newest
	}
	if h.Ahead.Newest != 0 {
		highest = max(highest, h.Ahead.Newest)
	}
	return highest
}

const (
	holdPrefix  = " held "
	aheadPrefix = " ahead:" // no pipeline has this name
)

// WithHold adds a hold to the metadata of a partition's offset.
func WithHold(metadata string, h Hold) string {
	text := []byte(metadata)
	if h.Pipeline != "" {
		text = h.Writer.append(append(text, holdPrefix...))
		text = h.Order.append(appendNumbers(text, h.Newest, h.Shift))
		text = fmt.Appendf(text, " %t %t", h.Mixed, h.Behind)
	}
	if h.Ahead != (Ahead{}) {
		text = appendNumbers(append(text, aheadPrefix...), h.Ahead.Newest, h.Ahead.Since)
	}
	return string(text)
}

// HoldIn reverses WithHold.
func HoldIn(metadata string) (h Hold) {
	metadata, ahead, _ := strings.Cut(metadata, aheadPrefix+" ")
	_, held, _ := strings.Cut(metadata, holdPrefix)
	if f := fields(held); f.writer(&h.Writer) && f.numbers(&h.Newest, &h.Shift) {
		h.Order = f.order()
		h.Mixed = string(f.next()) == "true"
		h.Behind = string(f.next()) == "true"
	} else {
		h = Hold{}
	}
	if f := fields(ahead); !f.numbers(&h.Ahead.Newest, &h.Ahead.Since) {
		h.Ahead = Ahead{}
	}
	return h
}
