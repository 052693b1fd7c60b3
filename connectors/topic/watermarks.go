package topic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// This file writes and reads the watermarks of package sinkwatermark.

var watermarkHeader = []byte(sinkwatermark.Header)

// watermarkHeaders gives the records of a chunk the watermark. Only the producer knows which records begin a batch, so each gets
// a client.Message.BatchHeader, and the others then cost next to nothing.
type watermarkHeaders struct {
	next connector.NextHeader

	// These are of the current Write:
	tag         sinkwatermark.HeaderValue
	everyRecord bool

	times   [chunkRecords]int64
	headers [chunkRecords]func() client.Header
}

func newWatermarkHeaders(next connector.NextHeader) *watermarkHeaders {
	t := &watermarkHeaders{next: next}
	var value []byte
	for i := range t.headers {
		t.headers[i] = func() client.Header {
			t.tag.Time = t.times[i]
			value = t.tag.Append(value[:0])
			return client.Header{Key: watermarkHeader, Value: value}
		}
	}
	return t
}

// CarryWatermark implements connector.WatermarkSink.
func (s *sink) CarryWatermark(next connector.NextHeader) { s.watermarks = newWatermarkHeaders(next) }

// CarryWatermark implements connector.WatermarkSink.
func (r *router) CarryWatermark(next connector.NextHeader) { r.watermarks = newWatermarkHeaders(next) }

// beginHeaders decides whether the records of a Write get a watermark header.
func (w *batchWrite) beginHeaders(now time.Time) {
	t := w.watermarks
	if t == nil {
		return
	}
	t.tag, w.hasHeaders = t.next(w.forwarding.keepsApart(w.partitions))
	isTable := t.tag.Order.Flags&sinkwatermark.Table != 0
	if isTable || w.contents.text.IsTable() {
		t.tag.Contents = w.contents.text
	}
	w.versions = t.tag.Order.Flags&sinkwatermark.Versions != 0
	w.hasHeaders = w.hasHeaders && (isTable || w.batch.EventTime != nil)
	// The reader of a table that compaction overtakes has lost versions anyway.
	t.everyRecord = w.hasHeaders && !isTable && w.takesHeaders && w.config.isCompacted(w.topic, now)
}

// addHeader gives the chunk's next record its watermark header. Compaction can remove the first record of a batch, so in a compacted
// topic every record carries the header.
func (w *batchWrite) addHeader(eventTime int64) {
	t, c := w.watermarks, &w.chunk
	m := &c.messages[c.n]
	if !t.everyRecord {
		t.times[c.n], m.BatchHeader = eventTime, t.headers[c.n]
		return
	}
	t.tag.Time = eventTime
	first := len(c.headers)
	c.headers = append(c.headers, m.Headers...)
	c.headers = append(c.headers, client.Header{Key: watermarkHeader, Value: c.extend(t.tag.Append(c.text))})
	m.Headers = c.headers[first:]
}

// dropHeader makes room in a record that is too large, and reports whether the record had a watermark header.
func (w *batchWrite) dropHeader(m *client.Message) bool {
	last := len(m.Headers) - 1
	if !w.hasHeaders || last < 0 || !bytes.Equal(m.Headers[last].Key, watermarkHeader) {
		return false
	}
	m.Headers = m.Headers[:last]
	return true
}

// readHeaders finds the watermark headers in a reader's fetches.
type readHeaders struct {
	found  []sinkwatermark.Batch
	unseen [][]byte // the batches of the fetch that it has not entered
	end    int64    // the offset after the last one that it has

	contents sinkwatermark.Contents // of all batches so far
}

// beginFetch makes the reader's records begin with the whole first batch, whose watermark header may precede the position.
func (r *reader) beginFetch(f *client.Fetched) {
	from := f.From
	f.From = 0
	r.records.Reset(f)
	f.From = from
	r.fetched, r.watermarks.unseen = f, f.Batches
}

// enter takes the first record of a batch.
func (t *readHeaders) enter(first *record.Record) {
	for ; len(t.unseen) > 0 && t.end <= first.Offset; t.unseen = t.unseen[1:] {
		if h, err := record.ParseHeader(t.unseen[0]); err == nil { // the iterator reports an error
			t.end = h.LastOffset() + 1
		}
	}
	for all := first.Headers(); all.Next(); {
		if string(all.Key) == sinkwatermark.ContentsHeader && string(all.Value) != string(t.contents) {
			t.contents = t.contents.Then(sinkwatermark.ContentsIn(all.Key, all.Value))
		}
		if string(all.Key) != sinkwatermark.Header {
			continue
		}
		value, continues := bytes.CutPrefix(all.Value, []byte("+"))
		tag, ok := sinkwatermark.ParseHeaderValue(value)
		if !ok {
			continue
		}
		batch := sinkwatermark.Batch{HeaderValue: tag, First: first.Offset, Last: t.end - 1}
		if continues { // the header is on an earlier record
			batch.First--
		}
		t.found, t.contents = append(t.found, batch), t.contents.Then(tag.Holds())
		return
	}
}

// keepFrom forgets the batches before an offset.
func (t *readHeaders) keepFrom(offset int64) {
	t.found = slices.DeleteFunc(t.found, func(b sinkwatermark.Batch) bool { return b.Last < offset })
}

// WatermarkHeaders implements connector.WatermarkReader.
func (r *reader) WatermarkHeaders() []sinkwatermark.Batch { return r.watermarks.found }

// CheckWriter implements connector.WatermarkSource.
func (s *source) CheckWriter(ctx context.Context, pipeline string) error {
	if _, passed := s.visibleWriters.Load(pipeline); passed {
		return nil
	}
	return s.describeWriter(ctx, pipeline)
}

// describeWriter asks whether the source may describe a pipeline's group, and the topics under which that pipeline
// commits. The log leaves a hidden topic out of the group's offsets, and reports no error.
func (s *source) describeWriter(ctx context.Context, pipeline string) error {
	_, err := s.client.FetchOffsets(ctx, pipeline, false)
	for _, topic := range connector.CommitTopics(pipeline) {
		if err == nil || errors.Is(err, client.ErrUnknownTopic) {
			_, err = s.client.DescribeTopic(ctx, topic)
		}
	}
	switch {
	case errors.Is(err, client.ErrNotAuthorized):
		_, passed := s.visibleWriters.Load(pipeline)
		return &connector.WriterDenied{Pipeline: pipeline, Revoked: passed, Cause: err}
	case err != nil && !errors.Is(err, client.ErrUnknownTopic):
		return err
	}
	s.visibleWriters.Store(pipeline, true)
	return nil
}

// CommitID implements connector.WatermarkSource. It waits for a pending commit, whose records may be visible already.
func (s *source) CommitID(ctx context.Context, pipeline string) (id string, err error) {
	offsets, err := s.client.FetchOffsets(ctx, pipeline, true)
	var last uint64
	for _, topic := range connector.CommitTopics(pipeline) {
		metadata := offsets[client.TopicPartition{Topic: topic}].Metadata
		var epoch uint64
		if _, foreign := fmt.Sscanf(metadata, "v1 %d", &epoch); foreign == nil && epoch > last {
			last, id = epoch, metadata
		}
	}
	if id == "" { // the pipeline is gone, unless ACLs hide it
		err = cmp.Or(s.describeWriter(ctx, pipeline), err)
	}
	return id, err
}

// Ends implements connector.WatermarkSource.
func (s *source) Ends(ctx context.Context) (map[int32][]byte, error) {
	offsets, err := s.client.ListOffsets(ctx, client.HighWatermark, s.listedPartitions()...)
	ends := make(map[int32][]byte, len(offsets))
	for tp, offset := range offsets {
		ends[s.number(tp)] = binary.BigEndian.AppendUint64(nil, uint64(offset))
	}
	return ends, err
}
