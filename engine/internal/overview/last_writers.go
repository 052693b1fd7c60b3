package overview

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/log/client"
	logrecord "github.com/millrace/millrace/log/record"
)

// AnyWriter stands in the place of a pipeline's name for every producer.
const AnyWriter = ""

// HasResultsOf reports whether a pipeline has committed any of the last batches of a topic. It knows them by their
// watermark header, or by the producer ID of one of the pipeline's shards, which outlives the pipeline's deletion. It
// finds none in a topic that is missing, or that ACLs hide.
func HasResultsOf(ctx context.Context, c *client.Client, topic, pipeline string, shards int) (bool, error) {
	found, err := hasResultsOf(ctx, c, topic, pipeline, shards)
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return false, nil
	}
	return found, err
}

func hasResultsOf(ctx context.Context, c *client.Client, topic, pipeline string, shards int) (bool, error) {
	t, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return false, err
	}
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, logrange.Partitions(topic, len(t.Partitions))...)
	if err != nil {
		return false, err
	}
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, MaxBytes: bufferBytes / 2, BufferBytes: bufferBytes})
	defer f.Close()
	open := 0
	for tp, end := range ends {
		if starts[tp] < end {
			f.OpenRange(tp, max(starts[tp], end-lastOffsets), end)
			open++
		}
	}
	producers := map[int64]bool{}
	for open > 0 {
		cursor, got, err := f.Next(ctx)
		if err != nil {
			return false, err
		}
		if namesWriter(*got, pipeline) {
			return true, nil
		}
		for _, batch := range got.Batches {
			if h, err := logrecord.ParseHeader(batch); err == nil && h.ProducerID >= 0 {
				producers[h.ProducerID] = true
			}
		}
		if got.Next >= ends[got.Partition] {
			cursor.Close()
			open--
		}
	}
	if len(producers) == 0 || pipeline == AnyWriter {
		return false, nil
	}
	return isAnyShard(ctx, c, producers, pipeline, shards)
}

// namesWriter reports whether a watermark header in the batches names the pipeline. Any record names AnyWriter.
func namesWriter(batches client.Fetched, pipeline string) bool {
	batches.From = 0 // the header is on the first record of a batch
	var records client.Records
	for records.Reset(&batches); records.Next(); {
		if pipeline == AnyWriter {
			return true
		}
		for all := records.Headers(); all.Next(); {
			if string(all.Key) != sinkwatermark.Header {
				continue
			}
			if tag, ok := sinkwatermark.ParseHeaderValue(all.Value); ok && tag.Pipeline == pipeline {
				return true
			}
		}
	}
	return false
}

// isAnyShard reports whether one of the producers has the transactional ID of a shard of the pipeline.
func isAnyShard(ctx context.Context, c *client.Client, producers map[int64]bool, pipeline string, shards int) (bool, error) {
	for shard := range shards { // one at a time, since each has its own coordinator
		req := kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{fmt.Sprint(pipeline, "/", shard)}}
		resp, err := req.RequestWith(ctx, c.Cluster())
		if err != nil {
			return false, err
		}
		for _, state := range resp.TransactionStates {
			switch err := kerr.ErrorForCode(state.ErrorCode); {
			case err == nil && producers[state.ProducerID]:
				return true, nil
			case kerr.IsRetriable(err):
				return false, fmt.Errorf("%w: %w", client.ErrRetriable, err)
			}
		}
	}
	return false, nil
}
