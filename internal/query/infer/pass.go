package infer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

var errTombstone = errors.New("it is a tombstone; if the topic holds a table, take its key from the records' keys: record: {id: key} and table: {key: id}; for keys in JSON or binary integers, set the topic's key_format in place of record")

// pass decodes the sample once, as a pipeline will.
type pass func(visit func(decoded)) error

// decoded is a batch of a pass, and the rows that did not fit.
type decoded struct {
	*columnar.Batch
	failures []connectors.DecodeError

	partition int32
	place     string // what precedes an offset in a message
	offsets   []int64
	written   int64 // the timestamp of the rows' record, in microseconds; 0 for files
}

// passOverNode reads batches until it has so many rows.
func (s *Source) passOverNode(ctx context.Context, limit int, want ...string) pass {
	return func(visit func(decoded)) error {
		read := 0
		whole, err := s.Read(ctx, "UTC", func(split connectors.Split, r *connectors.Read) bool {
			place := "row"
			if s.Guessed() {
				place = filepath.Base(split.ID) + ", line"
			}
			visit(decoded{Batch: r.Batch, failures: r.Errors, partition: split.Partition, place: place, offsets: r.Batch.Pos.Offset})
			read += r.Batch.Rows + len(r.Errors)
			return read < limit
		}, want...)
		s.Whole = s.Whole || whole
		return err
	}
}

// passOverRecords decodes some records of a topic. Only those of a registry need env.
func (s *Source) passOverRecords(ctx context.Context, env codec.Env, records []Record) pass {
	return func(visit func(decoded)) error {
		d, err := s.recordDecoder(ctx, env)
		if err != nil {
			return err
		}
		for _, r := range records {
			got := decoded{partition: r.Partition, place: fmt.Sprintf("partition %d, offset", r.Partition), written: 1000 * r.TimeMs}
			rows, err := unpack(d, r.Value)
			if err != nil {
				got.failures = []connectors.DecodeError{{Offset: r.Offset, Err: err}}
			}
			for r.Value = range rows {
				switch err := s.decodeRecord(ctx, d, r); {
				case codec.Halts(err):
					return err
				case err != nil:
					got.failures = append(got.failures, connectors.DecodeError{Offset: r.Offset, Err: err})
				}
			}
			got.Batch = d.Flush()
			got.offsets = slices.Repeat([]int64{r.Offset}, got.Rows)
			visit(got)
		}
		return nil
	}
}

func (s *Source) recordDecoder(ctx context.Context, env codec.Env) (codec.Decoder, error) {
	if s.Guessed() {
		return s.decoder()
	}
	n, err := s.node()
	if err != nil {
		return nil, err
	}
	format, _ := codec.Lookup(s.Format)
	d, err := format.Decoder(n.Source.Schema, nil, s.Key, n.Format.Config)
	if err != nil {
		return nil, err
	}
	if _, ok := d.(codec.MessageDecoder); !ok {
		return nil, fmt.Errorf("this program's format %s does not read the schemas of a registry", s.Format)
	}
	return d, codec.Open(ctx, d, env)
}

// unpack returns the rows of an envelope, or else the value itself. After an error there are none.
func unpack(d codec.Decoder, value []byte) (iter.Seq[[]byte], error) {
	u, ok := d.(codec.Unpacker)
	if !ok || value == nil {
		return slices.Values([][]byte{value}), nil
	}
	rows, err := u.Unpack(value)
	if err != nil {
		rows = slices.Values([][]byte{})
	}
	return rows, err
}

func (s *Source) decodeRecord(ctx context.Context, d codec.Decoder, r Record) error {
	if r.Value == nil && s.Key == nil {
		return errTombstone
	}
	switch d := d.(type) {
	case codec.MessageDecoder:
		return d.DecodeMessage(ctx, &codec.Message{Key: r.Key, Value: r.Value, KeySchema: r.KeySchema, ValueSchema: r.ValueSchema})
	case codec.ChangeDecoder:
		return d.DecodeRecord(r.Key, r.Value)
	}
	return d.Decode(r.Value)
}
