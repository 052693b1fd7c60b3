package topic

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
)

// The record metadata that a pipeline can read.
const (
	keyPart       = "key"
	keyBytesPart  = "key_bytes"
	timePart      = "time"
	topicPart     = "topic"
	partitionPart = "partition"
	offsetPart    = "offset"
	headersPart   = "headers"
	tombstonePart = "tombstone"
)

var recordParts = []connectors.Part{
	{Name: keyPart, Type: columnar.Type{Kind: columnar.String, Nullable: true},
		Doc: "the record's key as text; null if it has none. A record whose key is not UTF-8 fails"},
	{Name: keyBytesPart, Type: columnar.Type{Kind: columnar.Bytes, Nullable: true}, Doc: "the key as it is, for binary keys"},
	{Name: timePart, Type: columnar.Type{Kind: columnar.Timestamp}, Doc: "the record's timestamp. A record without one fails"},
	{Name: topicPart, Type: columnar.Type{Kind: columnar.String}, Doc: "the topic's name"},
	{Name: partitionPart, Type: columnar.Type{Kind: columnar.Int64}, Doc: "the partition's number"},
	{Name: offsetPart, Type: columnar.Type{Kind: columnar.Int64}, Doc: "the record's offset in its partition"},
	{Name: tombstonePart, Type: columnar.Type{Kind: columnar.Bool}, Doc: "whether the record has no value, for the conditions before a sink that [forwards](../guide/routing.md#tombstones)"},
	{Name: headersPart, Type: columnar.Type{Kind: columnar.String, Nullable: true}, Members: true,
		Doc: "the value of a header as text; null if the record has none of that name, and the last one if it has several. A record in which it is not UTF-8 fails"},
}

// parts collects record metadata into columns.
type parts struct {
	names  []string // of the columns
	arrays []arrow.Array

	text, time bool             // require a UTF-8 key; require a timestamp
	key        *columnar.Buffer // nil: not read
	keyBytes   *columnar.Buffer // nil: not read
	tombstone  *columnar.Buffer // nil: not read
	headers    []header
	topic      *columnar.Constant
	partition  *columnar.Constant
}

// header is a record header that the pipeline reads.
type header struct {
	name   string
	value  []byte // of the current record; nil if it has none
	column *columnar.Buffer
}

// newParts returns a collector for the names in Env.Record, or nil if there are none.
func newParts(names []string, tp client.TopicPartition) *parts {
	if len(names) == 0 {
		return nil
	}
	p := &parts{
		names: names, arrays: make([]arrow.Array, len(names)),
		topic:     columnar.NewConstant(columnar.Type{Kind: columnar.String}, func(b *columnar.Buffer) { b.AppendString(tp.Topic) }),
		partition: columnar.NewConstant(columnar.Type{Kind: columnar.Int64}, func(b *columnar.Buffer) { b.AppendInt64(int64(tp.Partition)) }),
	}
	for _, name := range names {
		switch part, member, _ := strings.Cut(name, "."); part {
		case keyPart:
			p.text, p.key = true, columnar.NewBuffer(columnar.Type{Kind: columnar.String}, 0)
		case keyBytesPart:
			p.keyBytes = columnar.NewBuffer(columnar.Type{Kind: columnar.Bytes}, 0)
		case tombstonePart:
			p.tombstone = columnar.NewBuffer(columnar.Type{Kind: columnar.Bool}, 0)
		case timePart:
			p.time = true
		case headersPart:
			p.headers = append(p.headers, header{name: member, column: columnar.NewBuffer(columnar.Type{Kind: columnar.String}, 0)})
		}
	}
	return p
}

// reset discards the collected rows.
func (p *parts) reset() {
	if p == nil {
		return
	}
	for _, c := range []*columnar.Buffer{p.key, p.keyBytes, p.tombstone} {
		if c != nil {
			c.Reset(c.Type)
		}
	}
	for _, h := range p.headers {
		h.column.Reset(h.column.Type)
	}
}

var (
	errKeyText = errors.New("the record's key is not UTF-8; key_bytes reads it as it is (record_key_bytes in a query), and a table's key_format decodes it")
	errNoTime  = errors.New("the record has no timestamp")
)

// check validates a record's metadata and looks up its headers for add.
func (p *parts) check(r *record.Record) error {
	switch {
	case p.text && !utf8.Valid(r.Key):
		return errKeyText
	case p.time && r.Timestamp < 0:
		return errNoTime
	case len(p.headers) == 0:
		return nil
	}
	for i := range p.headers {
		p.headers[i].value = nil
	}
	all := r.Headers()
	for all.Next() {
		for i := range p.headers {
			if h := &p.headers[i]; string(all.Key) == h.name {
				h.value = all.Value
			}
		}
	}
	if err := all.Err(); err != nil {
		return err
	}
	for _, h := range p.headers {
		if !utf8.Valid(h.value) {
			return fmt.Errorf("the record's header %s is not UTF-8", h.name)
		}
	}
	return nil
}

// add appends the parts of the record that was checked last.
func (p *parts) add(r *record.Record) {
	appendOrNull(p.key, r.Key)
	appendOrNull(p.keyBytes, r.Key)
	if p.tombstone != nil {
		p.tombstone.AppendBool(r.Value == nil)
	}
	for _, h := range p.headers {
		appendOrNull(h.column, h.value)
	}
}

func appendOrNull(c *columnar.Buffer, v []byte) {
	switch {
	case c == nil:
	case v == nil:
		c.AppendNull()
	default:
		c.AppendBytes(v)
	}
}

// result returns the columns of the collected rows. They are valid until the next reset.
func (p *parts) result(offsets, times []int64) []arrow.Array {
	if p == nil {
		return nil
	}
	headers := p.headers
	for i, name := range p.names {
		switch name {
		case keyPart:
			p.arrays[i] = p.key.Array()
		case keyBytesPart:
			p.arrays[i] = p.keyBytes.Array()
		case timePart:
			p.arrays[i] = columnar.Integers(columnar.Type{Kind: columnar.Timestamp}, times)
		case tombstonePart:
			p.arrays[i] = p.tombstone.Array()
		case topicPart:
			p.arrays[i] = p.topic.Array(len(offsets))
		case partitionPart:
			p.arrays[i] = p.partition.Array(len(offsets))
		case offsetPart:
			p.arrays[i] = columnar.Integers(columnar.Type{Kind: columnar.Int64}, offsets)
		default: // headers, in their order
			p.arrays[i], headers = headers[0].column.Array(), headers[1:]
		}
	}
	return p.arrays
}
