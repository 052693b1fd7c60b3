package connector

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
)

// This file defines the contract by which a source decodes a single record a second time, outside the order of its
// split. The engine replays dead letters with it.

// ErrNoHead is the error of a record that cannot be decoded without the text that preceded it.
var ErrNoHead = errors.New("the record cannot be reprocessed, because its format needs the header that came before it")

// FailedRecord is a source's record as it was first read.
type FailedRecord struct {
	Split       string      `json:"split"`
	Offset      int64       `json:"offset"`
	TimestampMs int64       `json:"timestamp_ms,omitempty"`
	Key         []byte      `json:"key"`
	Value       []byte      `json:"-"`
	Headers     []record.KV `json:"headers,omitempty"`
	// Bare is set if only the dead letter had the record, so that its headers are unknown.
	Bare bool `json:"bare,omitempty"`
	// Cause is why the record has failed. It is set only if Value may be one row of an envelope.
	Cause string `json:"cause,omitempty"`
}

// RedecodingSource is a connectors.Source that needs more than its format to decode a record.
type RedecodingSource interface {
	// NewRedecoder returns a decoder for the records of a split, which may no longer be listed.
	NewRedecoder(ctx context.Context, s connectors.Split) (Redecoder, error)
}

// Redecoder decodes single records. One goroutine at a time calls it.
type Redecoder interface {
	// Decode returns the rows and the errors of a record, which are valid until the next call. Its own
	// error is not the record's fault.
	Decode(ctx context.Context, r *FailedRecord) (*connectors.Read, error)
}

// Rows returns the values that d must decode for a record: the rows of an envelope, or else the record's own.
func (r *FailedRecord) Rows(d codec.Decoder) (iter.Seq[[]byte], error) {
	if unpacker, ok := d.(codec.Unpacker); ok && r.Value != nil {
		// What is no envelope, and has not failed for that reason, is a row of one.
		if rows, err := unpacker.Unpack(r.Value); err == nil || r.Cause == "" || r.Cause == err.Error() {
			return rows, err
		}
	}
	return slices.Values([][]byte{r.Value}), nil
}

// NeedsHead reports whether d reads a header before the rows of a text.
func NeedsHead(d codec.Decoder) bool {
	_, known, _ := codec.FramerOf(d).Head(nil, false)
	return !known
}

// TextRedecoder decodes records that are rows of a text.
type TextRedecoder struct {
	Source string // the node's name
	Split  connectors.Split
	Format codec.Decoder // it has read the text's header
	// Parts, if not nil, returns connectors.Read.Record for the rows at some offsets.
	Parts func(offsets []int64) []arrow.Array
}

// Decode implements Redecoder.
func (t *TextRedecoder) Decode(_ context.Context, r *FailedRecord) (*connectors.Read, error) {
	read := &connectors.Read{}
	if rows, err := r.Rows(t.Format); err != nil {
		read.Errors = append(read.Errors, connectors.DecodeError{Offset: r.Offset, Raw: r.Value, Err: err})
	} else {
		for row := range rows {
			if err := t.Format.Decode(row); err != nil {
				read.Errors = append(read.Errors, connectors.DecodeError{Offset: r.Offset, Raw: slices.Clone(row), Err: err})
			}
		}
	}
	read.Batch = t.Format.Flush()
	read.Batch.Pos = &columnar.Positions{Source: t.Source, Split: t.Split.ID, Partition: t.Split.Partition, Offset: slices.Repeat([]int64{r.Offset}, read.Batch.Rows)}
	if t.Parts != nil {
		read.Record = t.Parts(read.Batch.Pos.Offset)
	}
	return read, nil
}
