// Package sinkwatermark is how a pipeline that writes a topic tells the topic's readers its progress in event time.
//
// A writer reads its partitions side by side, so it shuffles rows that were in order. Its watermark says how far all of
// them have come. It travels in a header of each record batch, and is also committed with the writer's offsets, since
// no record may follow when it rises. docs/internals/epochs.md has both formats.
//
// The number that travels is the writer's watermark plus its out_of_order. Order says how much a reader subtracts.
package sinkwatermark

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Header is the name of the header in the first record of a batch. In a compacted topic, a stream's other records have it too.
const Header = "millrace-watermark"

// Target stands for the topic that some sinks of a pipeline write, or for the prefix of their topics.
type Target uint32

// TargetOf returns the Target of a topic or prefix.
func TargetOf(name string) Target { return Target(crc32.ChecksumIEEE([]byte(name))) }

// Writer names whose watermark it is.
type Writer struct {
	Pipeline string
	Target   Target
}

// HeaderValue is the value of a Header. Times are in microseconds.
type HeaderValue struct {
	Writer
	Watermark int64 // before the batch
	Time      int64 // the event time of the record that has the header
	Order     Order
	// Rewind is the stamp of the last rewind that has outdated records of the topic, or 0.
	Rewind int64
	// Contents is "" if the flags imply it, and in the headers of earlier releases; see Holds.
	Contents Contents
}

// Append encodes the value.
func (t HeaderValue) Append(dst []byte) []byte {
	dst = t.Order.append(appendNumbers(t.Writer.append(dst), t.Watermark, t.Time))
	if t.Rewind != 0 || t.Contents != "" {
		dst = appendNumbers(dst, t.Rewind)
	}
	if t.Contents != "" {
		dst = append(append(dst, ' '), t.Contents...)
	}
	return dst
}

// ParseHeaderValue reverses HeaderValue.Append. It returns false for any other text.
func ParseHeaderValue(value []byte) (t HeaderValue, ok bool) {
	f := fields(value)
	if !f.writer(&t.Writer) || !f.numbers(&t.Watermark, &t.Time) {
		return HeaderValue{}, false
	}
	t.Order = f.order()
	if !f.numbers(&t.Rewind) {
		t.Rewind = 0
	}
	t.Contents = Contents(f.next())
	return t, true
}

func (w Writer) append(dst []byte) []byte {
	return appendNumbers(append(dst, w.Pipeline...), int64(w.Target))
}

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = strconv.AppendInt(append(dst, ' '), n, 10)
	}
	return dst
}

// fields is the unread part of a text. Parsers ignore the fields after their last, which a later release may add.
type fields []byte

func (f *fields) next() (field []byte) {
	field, *f, _ = bytes.Cut(*f, []byte(" "))
	return field
}

func (f *fields) numbers(into ...*int64) bool {
	for _, n := range into {
		field := f.next()
		if len(field) == 0 { // spares the allocation of an error
			return false
		}
		var err error
		if *n, err = strconv.ParseInt(string(field), 10, 64); err != nil {
			return false
		}
	}
	return true
}

func (f *fields) writer(w *Writer) bool {
	name := string(f.next())
	var target int64
	ok := f.numbers(&target) && topicname.Check(name) == nil
	*w = Writer{name, Target(target)}
	return ok
}

// maxCommitted keeps a commit ID below the 4096 bytes that brokers allow by default.
const maxCommitted = 100

// WithCommitted adds the watermarks of a pipeline's targets to a commit ID.
func WithCommitted(id string, watermarks map[Target]int64) string {
	targets := slices.Sorted(maps.Keys(watermarks))
	for _, target := range targets[:min(len(targets), maxCommitted)] {
		id += fmt.Sprintf(" w%d=%d", target, watermarks[target])
	}
	return id
}

// CommittedIn reverses WithCommitted.
func CommittedIn(id string) map[Target]int64 {
	watermarks := map[Target]int64{}
	for field := range strings.FieldsSeq(id) {
		if field[0] != 'w' {
			continue
		}
		var target Target
		var watermark int64
		if _, err := fmt.Sscanf(field, "w%d=%d", &target, &watermark); err == nil {
			watermarks[target] = watermark
		}
	}
	return watermarks
}

// Batch is a record batch with a watermark header, from the offset of the record that has the header to the last offset.
type Batch struct {
	HeaderValue
	First, Last int64
}
