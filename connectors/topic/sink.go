package topic

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
)

// sink turns rows into records. It belongs to one goroutine.
type sink struct {
	topic          string
	encoder        codec.Encoder // nil: it forwards values unchanged
	env            codec.Env
	opened         bool
	key            recordKeys            // nil: records have no key
	inputKeys      *connector.RecordKeys // of the next Write; they stand in for key
	nextPartition  int32                 // partition of the next batch without keys
	config         *topicConfig
	writesOldTimes bool // otherwise records carry the time of writing
	headers        *headerEncoder
	traces         traceEncoder
	chunk          chunk
	watermarks     *watermarkHeaders // nil: batches carry no watermark
	contents       contents
	forwarding     *forwarding // nil: each row makes a new record
}

// newTopicSink returns the sink of one topic.
type newTopicSink func(env connectors.Env, topic string) (*sink, error)

// nullEncoder is a codec.Encoder whose values can be null.
type nullEncoder interface {
	IsNull(b *columnar.Batch, row int32) bool
}

func newSink(topic string, e codec.Encoder, headers []headerProgram) *sink {
	return &sink{topic: topic, encoder: e, headers: newHeaderEncoder(headers), traces: newTraceEncoder(headers), chunk: chunk{text: []byte{}}}
}

// Open implements connector.LogOpener.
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

// KeepKeys implements connector.KeyKeepingSink.
func (s *sink) KeepKeys(keys *connector.RecordKeys) { s.inputKeys = keys }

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
	now := time.Now()
	w := batchWrite{
		sink: s, batch: b, out: out, rowError: rowError, partitions: partitions, keyless: s.nextPartition % partitions,
		nowMs: now.UnixMilli(), oldestMs: math.MinInt64,
	}
	s.nextPartition = w.keyless + 1
	_, w.takesHeaders = out.(connector.HeaderWriter)
	s.chunk.reset() // an encoder may have panicked
	w.beginHeaders(now)
	w.batchHeader = w.contentsHeader(now)
	if s.writesOldTimes || w.versions {
		w.oldestMs = s.config.oldest(s.topic, now)
	}
	w.nulls, _ = s.encoder.(nullEncoder)
	if s.forwarding != nil {
		return w.forward()
	}
	if err := s.headers.begin(b, nil); err != nil {
		return err
	}
	for row := range b.Selected() {
		fault := w.encode(row)
		if fault != nil || w.borrows || s.chunk.full() { // so errors stay in the order of their rows
			if err := w.flush(); err != nil {
				return err
			}
		}
		if fault != nil {
			rowError(row, fault)
		}
	}
	return w.flush()
}

// batchWrite is one call of Write.
type batchWrite struct {
	*sink
	batch        *columnar.Batch
	out          connectors.LogWriter
	takesHeaders bool        // out does
	hasHeaders   bool        // the records carry the watermark
	versions     bool        // see sinkwatermark.Versions
	nulls        nullEncoder // the encoder, if it is one
	rowError     func(row int32, err error)
	batchHeader  func() client.Header // see contentsHeader

	partitions, keyless int32
	nowMs, oldestMs     int64

	borrows  bool            // the chunk's last record has headers that are valid only until the next row
	untraced []client.Header // those headers without the trace's
}

// encode adds a row's record to the chunk, or returns what is wrong with the row.
func (w *batchWrite) encode(row int32) (err error) {
	b, c := w.batch, &w.chunk
	m := &c.messages[c.n]
	*m = client.Message{Partition: w.keyless, TimestampMs: w.nowMs, BatchHeader: w.batchHeader} // a nil value is a tombstone
	deleted := b.Back != nil && b.Back[row]
	switch {
	case b.EventTime == nil:
	case w.versions:
		if at := b.EventTime[row] / 1000; deleted && at >= max(w.oldestMs, 0) { // nothing else tells a reader when the row ended
			m.TimestampMs = min(at, w.nowMs)
		}
	case w.writesOldTimes:
		if m.TimestampMs = max(b.EventTime[row]/1000, 0); m.TimestampMs < w.oldestMs { // Kafka has no time before 1970
			return w.config.expired(w.topic, m.TimestampMs)
		}
	}
	if !deleted && (w.nulls == nil || !w.nulls.IsNull(b, row)) {
		text, err := w.encoder.Encode(c.text, b, row)
		if err != nil {
			return err
		}
		m.Value = c.extend(text)
	}
	if w.key != nil {
		key, err := w.key.encode(b, row)
		if err != nil {
			return err
		}
		if key != nil {
			m.Partition, m.Key = record.Partition(key, w.partitions), c.extend(append(c.text, key...))
		}
	} else if !w.inputKeys.Empty() && b.Pos != nil {
		if m.Key = w.inputKeys.At(b.Pos.Offset[row]); m.Key != nil {
			m.Partition = record.Partition(m.Key, w.partitions)
		}
	}
	if !deleted && len(w.headers.columns) > 0 {
		if m.Headers, err = w.headers.row(row); err != nil {
			return err
		}
	}
	w.borrows = len(m.Headers) > 0
	w.untraced = m.Headers
	if b.Traces != nil && w.takesHeaders {
		m.Headers = w.traces.with(m.Headers, b.Traces.At(row))
		w.borrows = w.borrows || len(m.Headers) > len(w.untraced)
	}
	switch {
	case w.hasHeaders && b.EventTime != nil:
		w.addHeader(b.EventTime[row])
	case w.hasHeaders:
		w.addHeader(w.watermarks.tag.Watermark)
	}
	c.rows[c.n] = row
	c.n++
	return nil
}

// flush appends the chunk. A record that the log refuses fails alone.
func (w *batchWrite) flush() error {
	c := &w.chunk
	for next := 0; next < c.n; {
		n, err := appendAll(w.out, w.topic, c.messages[next:c.n])
		switch next += n; {
		case err == nil:
		case errors.Is(err, client.ErrRecordTooLarge) && w.dropHeader(&c.messages[next]):
		case w.forwarding == nil && len(c.messages[next].Headers) > len(w.untraced) && errors.Is(err, client.ErrRecordTooLarge):
			c.messages[next].Headers = w.untraced // lose the trace rather than the row
		case errors.Is(err, connectors.ErrRecordRefused):
			w.rowError(c.rows[next], err)
			next++
		default:
			return err
		}
	}
	c.reset()
	return nil
}

// Close implements connectors.LogSink.
func (s *sink) Close() error { return nil }
