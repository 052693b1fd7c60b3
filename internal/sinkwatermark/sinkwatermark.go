// Package sinkwatermark is how a pipeline that writes a topic tells the topic's readers its progress in event time.
//
// A writer reads its partitions side by side, so it shuffles rows that were in order. Its watermark says how far all of
// them have come. It travels in a header of each record batch, and is also committed with the writer's offsets, since
// no record may follow when it rises. docs/internals/epochs.md has both formats.
//
// Such a watermark leaves out the writer's out_of_order: each reader subtracts its own.
package sinkwatermark

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/topicname"
)

// Header is the name of the header in the first record of a batch.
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

// Tag is the value of a Header. Times are in microseconds.
type Tag struct {
	Writer
	Watermark int64 // before the batch
	Time      int64 // the event time of the record that has the header
}

// Append encodes a tag.
func (t Tag) Append(dst []byte) []byte { return appendFields(dst, t.Writer, t.Watermark, t.Time) }

// ParseTag reverses Tag.Append. It returns false for any other text.
func ParseTag(value []byte) (t Tag, ok bool) {
	ok = parseFields(value, &t.Writer, &t.Watermark, &t.Time)
	return t, ok
}

// Hold is what a reader keeps of a partition whose watermark a writer holds back. It is zero for any other.
type Hold struct {
	Writer
	Newest int64 // the highest event time of the partition's rows
	Shift  int64 // a row's event time for the reader, less that for the writer
}

const holdPrefix = " held "

// WithHold adds a hold to the metadata of a partition's offset.
func WithHold(metadata string, h Hold) string {
	if h == (Hold{}) {
		return metadata
	}
	return metadata + holdPrefix + string(appendFields(nil, h.Writer, h.Newest, h.Shift))
}

// HoldIn reverses WithHold.
func HoldIn(metadata string) (h Hold) {
	_, text, _ := strings.Cut(metadata, holdPrefix)
	if !parseFields([]byte(text), &h.Writer, &h.Newest, &h.Shift) {
		return Hold{}
	}
	return h
}

func appendFields(dst []byte, w Writer, a, b int64) []byte {
	dst = append(dst, w.Pipeline...)
	for _, n := range [...]int64{int64(w.Target), a, b} {
		dst = strconv.AppendInt(append(dst, ' '), n, 10)
	}
	return dst
}

// parseFields ignores further fields, which a later release may add.
func parseFields(text []byte, w *Writer, a, b *int64) bool {
	name, text, _ := bytes.Cut(text, []byte(" "))
	var target int64
	for _, n := range [...]*int64{&target, a, b} {
		var field []byte
		var err error
		field, text, _ = bytes.Cut(text, []byte(" "))
		if *n, err = strconv.ParseInt(string(field), 10, 64); err != nil {
			return false
		}
	}
	*w = Writer{string(name), Target(target)}
	return topicname.Check(w.Pipeline) == nil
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

// Batch is a record batch with a Tag, from the offset of the record that has it to the last.
type Batch struct {
	Tag
	First, Last int64
}
