package overview

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// lastOffsets is how much of a partition's end readLast reads. It allows for the transaction markers of many shards.
const lastOffsets = 128

// sampledRecords is after how many records LastContents stops, which matters in a topic with many partitions.
const sampledRecords = 4096

// RewoundWriters returns the pipelines whose watermark headers, in the last batches of a topic, state that the topic has
// outdated records. So it also finds upstream pipelines that ACLs hide from the caller.
func RewoundWriters(ctx context.Context, c *client.Client, topic string, partitions int) (writers []string, err error) {
	err = readLast(ctx, c, topic, partitions, func(r *client.Records) bool {
		if name := rewoundWriter(r); name != "" && !slices.Contains(writers, name) {
			writers = append(writers, name)
		}
		return true
	})
	return writers, err
}

// LastContents returns what the headers in the last batches of a topic state. It finds no records in a topic that is
// missing, or that ACLs hide.
func LastContents(ctx context.Context, c *client.Client, topic string) (contents sinkwatermark.Contents, hasRecords bool, err error) {
	records := 0
	t, err := c.DescribeTopic(ctx, topic)
	if err == nil {
		err = readLast(ctx, c, topic, len(t.Partitions), func(r *client.Records) bool {
			for all := r.Headers(); all.Next(); {
				contents = contents.Then(sinkwatermark.ContentsIn(all.Key, all.Value))
			}
			records++
			return records < sampledRecords
		})
	}
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return "", false, nil
	}
	return contents, records > 0, err
}

// readLast passes the records of each partition's last batches to visit, until that returns false. Records that cannot
// be read are left for the topic's source to report.
func readLast(ctx context.Context, c *client.Client, topic string, partitions int, visit func(*client.Records) bool) error {
	starts, ends, err := logrange.Bounds(ctx, c, client.HighWatermark, logrange.Partitions(topic, partitions)...)
	if err != nil {
		return err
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
			return context.Cause(ctx)
		}
		whole := *got
		whole.From = 0 // the watermark header is on the first record of a batch
		for records.Reset(&whole); records.Next(); {
			if !visit(&records) {
				return nil
			}
		}
		if got.Next >= ends[got.Partition] {
			cursor.Close()
			open--
		}
	}
	return nil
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
