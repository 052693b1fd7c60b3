package topic

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

// This file writes and reads the watermarks of package sinkwatermark.

var watermarkHeader = []byte(sinkwatermark.Header)

// batchTagger has a client.Message.BatchHeader for each message of a chunk. Only the producer knows which of them
// begin a batch, and the others then cost next to nothing.
type batchTagger struct {
	times   [chunkRecords]int64
	headers [chunkRecords]func() client.Header
}

func newBatchTagger(w sinkwatermark.Writer, watermark func() int64) *batchTagger {
	t := &batchTagger{}
	var value []byte
	for i := range t.headers {
		t.headers[i] = func() client.Header {
			value = sinkwatermark.Tag{Writer: w, Watermark: watermark(), Time: t.times[i]}.Append(value[:0])
			return client.Header{Key: watermarkHeader, Value: value}
		}
	}
	return t
}

// CarryWatermark implements connector.WatermarkSink.
func (s *sink) CarryWatermark(w sinkwatermark.Writer, watermark func() int64) {
	s.tagger = newBatchTagger(w, watermark)
}

// CarryWatermark implements connector.WatermarkSink.
func (r *router) CarryWatermark(w sinkwatermark.Writer, watermark func() int64) {
	r.tagger = newBatchTagger(w, watermark)
}

// taggedBatches finds the tags in a reader's fetches.
type taggedBatches struct {
	found  []sinkwatermark.Batch
	unseen [][]byte // the batches of the fetch that it has not entered
	end    int64    // the offset after the last one that it has
}

// beginFetch makes the reader's records begin with the whole first batch, whose tag may precede the position.
func (r *reader) beginFetch(f *client.Fetched) {
	from := f.From
	f.From = 0
	r.records.Reset(f)
	f.From = from
	r.fetched, r.tagged.unseen = f, f.Batches
}

// enter takes the first record of a batch.
func (t *taggedBatches) enter(first *record.Record) {
	for ; len(t.unseen) > 0 && t.end <= first.Offset; t.unseen = t.unseen[1:] {
		if h, err := record.ParseHeader(t.unseen[0]); err == nil { // the iterator reports an error
			t.end = h.LastOffset() + 1
		}
	}
	for all := first.Headers(); all.Next(); {
		if string(all.Key) != sinkwatermark.Header {
			continue
		}
		value, continues := bytes.CutPrefix(all.Value, []byte("+"))
		tag, ok := sinkwatermark.ParseTag(value)
		if !ok {
			continue
		}
		batch := sinkwatermark.Batch{Tag: tag, First: first.Offset, Last: t.end - 1}
		if continues { // the tag is that of an earlier record
			batch.First--
		}
		t.found = append(t.found, batch)
		return
	}
}

// keepFrom forgets the batches before an offset.
func (t *taggedBatches) keepFrom(offset int64) {
	t.found = slices.DeleteFunc(t.found, func(b sinkwatermark.Batch) bool { return b.Last < offset })
}

// Tagged implements connector.WatermarkReader.
func (r *reader) Tagged() []sinkwatermark.Batch { return r.tagged.found }

// CommitID implements connector.WatermarkSource. It waits for a pending commit, whose records may be visible already.
func (s *source) CommitID(ctx context.Context, pipeline string) (id string, err error) {
	offsets, err := s.client.FetchOffsets(ctx, pipeline, true)
	if errors.Is(err, client.ErrNotAuthorized) {
		return "", nil
	}
	var last uint64
	for _, suffix := range []string{topicname.SplitsSuffix, topicname.ShardsSuffix} {
		metadata := offsets[client.TopicPartition{Topic: pipeline + suffix}].Metadata
		var epoch uint64
		if _, foreign := fmt.Sscanf(metadata, "v1 %d", &epoch); foreign == nil && epoch > last {
			last, id = epoch, metadata
		}
	}
	return id, err
}

// Ends implements connector.WatermarkSource.
func (s *source) Ends(ctx context.Context) (map[int32][]byte, error) {
	offsets, err := s.client.ListOffsets(ctx, client.HighWatermark, logrange.Partitions(s.topic, int(s.partitions.Load()))...)
	ends := make(map[int32][]byte, len(offsets))
	for tp, offset := range offsets {
		ends[tp.Partition] = binary.BigEndian.AppendUint64(nil, uint64(offset))
	}
	return ends, err
}
