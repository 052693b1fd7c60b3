package topic

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
	"github.com/millrace/millrace/operators/columnar"
)

// sink turns rows into records. It belongs to one goroutine.
type sink struct {
	topic         string
	encoder       codec.Encoder
	env           codec.Env
	opened        bool
	key           recordKeys // nil: records have no key
	nextPartition int32      // partition of the next batch without keys
	retention     *retention // nil: records carry the time of writing, not the event time
	headers       *headerEncoder
	traces        traceEncoder

	value []byte // reused; never nil, which would make an empty value a tombstone
}

func newSink(topic string, e codec.Encoder, headers []headerProgram) *sink {
	return &sink{topic: topic, encoder: e, headers: newHeaderEncoder(headers), traces: newTraceEncoder(headers), value: []byte{}}
}

// Open implements connectors.LogOpener.
func (s *sink) Open(ctx context.Context) error {
	err := s.prepare(ctx, codec.Open)
	s.opened = err == nil
	return err
}

// opens reports whether the sink has an encoder that needs Open.
func (s *sink) opens() bool {
	_, values := s.encoder.(codec.Opener)
	_, keys := s.key.(*formattedKeys)
	return values || keys
}

// prepare opens or checks the encoders. The key's comes first, so that its refusal registers no value.
func (s *sink) prepare(ctx context.Context, do prepare) error {
	if keys, ok := s.key.(*formattedKeys); ok {
		if err := do(ctx, keys.encoder, forKeys(s.env)); err != nil {
			return err
		}
	}
	return do(ctx, s.encoder, s.env)
}

// Write implements connectors.LogSink.
func (s *sink) Write(b *columnar.Batch, out connectors.LogWriter, rowError func(row int32, err error)) error {
	if !s.opened { // a sink that wraps this one may not pass Open on
		if err := s.Open(context.Background()); err != nil {
			return err
		}
	}
	partitions, err := out.Partitions(s.topic)
	if err != nil {
		return err
	}
	if err := s.headers.begin(b); err != nil {
		return err
	}
	keyless := s.nextPartition % partitions
	s.nextPartition = keyless + 1
	now := time.Now()
	oldest := s.retention.oldest(s.topic, now)
	_, hasHeaders := out.(connectors.HeaderWriter)
	write := func(row int32) error {
		at := now.UnixMilli()
		if s.retention != nil && b.EventTime != nil {
			if at = max(b.EventTime[row]/1000, 0); at < oldest { // Kafka has no time before 1970
				rowError(row, s.retention.expired(s.topic, at))
				return nil
			}
		}
		var value []byte // nil is a tombstone
		deleted := b.Back != nil && b.Back[row]
		if !deleted {
			if value, err = s.encoder.Encode(s.value[:0], b, row); err != nil {
				rowError(row, err)
				return nil
			}
			s.value = value
		}
		partition, key := keyless, []byte(nil)
		if s.key != nil {
			if key, err = s.key.encode(b, row); err != nil {
				rowError(row, err)
				return nil
			}
			if key != nil {
				partition = record.Partition(key, partitions)
			}
		}
		var headers []client.Header
		if !deleted {
			if headers, err = s.headers.row(row); err != nil {
				rowError(row, err)
				return nil
			}
		}
		traced := headers
		if b.Traces != nil && hasHeaders {
			traced = s.traces.with(headers, b.Traces.At(row))
		}
		err = appendRecord(out, s.topic, partition, at, key, value, traced)
		if len(traced) > len(headers) && errors.Is(err, client.ErrRecordTooLarge) { // lose the trace rather than the row
			err = appendRecord(out, s.topic, partition, at, key, value, headers)
		}
		if errors.Is(err, connectors.ErrRecordRefused) {
			rowError(row, err)
			return nil
		}
		return err
	}
	for row := range b.Selected() {
		if err := write(row); err != nil {
			return err
		}
	}
	return nil
}

// Close implements connectors.LogSink.
func (s *sink) Close() error { return nil }
