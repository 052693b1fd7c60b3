package search

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	// previewBytes is how much of a key or value a page holds.
	previewBytes = 4 << 10
	// maxHeaders is how many headers a Record holds.
	maxHeaders = 100
)

// ErrNoRecord means that a partition has no record at an offset.
var ErrNoRecord = errors.New("no such record")

// Record is a record prepared for display.
type Record struct {
	Partition   int32    `json:"partition"`
	Offset      int64    `json:"offset"`
	TimestampMs int64    `json:"timestamp_ms"` // -1 if none
	Key         *Payload `json:"key"`
	Value       *Payload `json:"value"` // nil for a tombstone
	Headers     []Header `json:"headers"`
	HeaderCount int      `json:"header_count"` // including those that Headers has no room for
	// Transaction is aborted, open or unknown, and "" for a committed record or one without a transaction.
	Transaction string `json:"transaction,omitempty"`

	producerID int64
}

// Header is a header of a Record.
type Header struct {
	Key   *Payload `json:"key"`
	Value *Payload `json:"value"`
}

// Payload is the beginning of a key or value. JSON stays text, so that its numbers keep their digits.
type Payload struct {
	Encoding  string   `json:"encoding"` // text or hex
	Data      string   `json:"data"`
	SizeBytes int      `json:"size_bytes"` // of the whole
	Truncated bool     `json:"truncated"`
	Decoded   *Decoded `json:"decoded,omitempty"` // nil unless it names a schema
}

// Found is a whole record.
type Found struct {
	record.Record
	partition client.TopicPartition
	batch     record.Header
}

// Read returns the record at an offset, committed or not.
func Read(ctx context.Context, cl *client.Client, tp client.TopicPartition, offset int64) (*Found, error) {
	fetcher := newFetcher(cl, client.ReadUncommitted)
	defer fetcher.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	got, err := fetcher.Open(tp, offset).Next(ctx)
	if _, outside := errors.AsType[*client.OffsetOutOfRangeError](err); outside {
		return nil, ErrNoRecord
	}
	if err != nil {
		return nil, err
	}
	var records client.Records
	records.Reset(got)
	if records.Next() && records.Offset == offset {
		batch, err := record.ParseHeader(got.Batches[0])
		return &Found{records.Record, tp, batch}, err
	}
	if err := records.Err(); err != nil {
		return nil, err
	}
	return nil, ErrNoRecord
}

// Show copies a record. It keeps about limitBytes each of the key, the value and the headers.
func (f *Found) Show(ctx context.Context, cl *client.Client, d *Decoder, limitBytes int) Record {
	e := d.decode(ctx, f.Record)
	shown := []Record{e.show(f.partition.Partition, limitBytes).from(f.batch)}
	_ = markOutcomes(ctx, cl, f.partition.Topic, shown) // the record itself says what is unknown
	return shown[0]
}

// from notes the batch of a record that was read uncommitted, for markOutcomes.
func (r Record) from(batch record.Header) Record {
	if batch.Transactional() {
		r.Transaction, r.producerID = unknown, batch.ProducerID
	}
	return r
}

func (r *entry) show(partition int32, limitBytes int) Record {
	shown := Record{Partition: partition, Offset: r.Offset, TimestampMs: r.Timestamp,
		Key: r.key.payload(r.Key, limitBytes), Value: r.value.payload(r.Value, limitBytes), Headers: []Header{}, HeaderCount: r.HeaderCount}
	for h, room := r.Headers(), limitBytes; room > 0 && len(shown.Headers) < maxHeaders && h.Next(); {
		shown.Headers = append(shown.Headers, Header{newPayload(h.Key, room), newPayload(h.Value, room)})
		room -= len(h.Key) + len(h.Value)
	}
	return shown
}

func newPayload(b []byte, limitBytes int) *Payload {
	if b == nil {
		return nil
	}
	n := min(len(b), limitBytes)
	p := &Payload{Encoding: "text", SizeBytes: len(b), Truncated: n < len(b)}
	if showsAsHex(b, n) {
		p.Encoding, p.Data = "hex", hex.EncodeToString(b[:n])
		return p
	}
	p.Data = string(b[:cutText(b, limitBytes)])
	return p
}

// showsAsHex reports whether the first n bytes of b cannot be shown as text.
func showsAsHex(b []byte, n int) bool { return !utf8.Valid(b) || bytes.ContainsFunc(b[:n], isBinary) }

// cutText returns how many bytes of whole characters fit into the limit.
func cutText(b []byte, limitBytes int) int {
	n := min(len(b), limitBytes)
	for 0 < n && n < len(b) && !utf8.RuneStart(b[n]) {
		n--
	}
	return n
}

// isBinary reports whether r is a control character that text does not contain. Small integers
// and much Protobuf are valid UTF-8.
func isBinary(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r\x1b", r) }
