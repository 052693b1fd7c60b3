package overview

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/log/client"
)

// lastOffsets is how much of a partition's end RewoundWriters reads. It allows for the transaction markers of many shards.
const lastOffsets = 128

// RewoundWriters returns the pipelines whose watermark headers, in the last batches of a topic, state that the topic has
// outdated records. So it also finds upstream pipelines that ACLs hide from the caller. Records that cannot be read are
// left for the topic's source to report.
func RewoundWriters(ctx context.Context, c *client.Client, topic string, partitions int) (writers []string, err error) {
	starts, ends, err := logrange.Bounds(ctx, c, client.HighWatermark, logrange.Partitions(topic, partitions)...)
	if err != nil {
		return nil, err
	}
	f := c.NewFetcher(client.FetcherOptions{MaxBytes: bufferBytes / 2, BufferBytes: bufferBytes})
	defer f.Close()
	open := 0
	for tp, end := range ends {
		if starts[tp] < end {
			f.OpenRange(tp, max(starts[tp], end-lastOffsets), end)
			open++
		}
	}
	var records client.Records
	for open > 0 {
		cursor, got, err := f.Next(ctx)
		if err != nil {
			return writers, context.Cause(ctx)
		}
		whole := *got
		whole.From = 0 // the watermark header is on the first record of a batch
		for records.Reset(&whole); records.Next(); {
			if name := rewoundWriter(&records); name != "" && !slices.Contains(writers, name) {
				writers = append(writers, name)
			}
		}
		if got.Next >= ends[got.Partition] {
			cursor.Close()
			open--
		}
	}
	return writers, nil
}

func rewoundWriter(r *client.Records) string {
	for all := r.Headers(); all.Next(); {
		if string(all.Key) != sinkwatermark.Header {
			continue
		}
		if tag, ok := sinkwatermark.ParseHeaderValue(all.Value); ok && tag.Rewind != 0 {
			return tag.Pipeline
		}
	}
	return ""
}
