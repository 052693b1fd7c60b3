package overview

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	logrecord "github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// LastWriters reports whether a topic has committed records, and returns the pipelines that have written its last
// batches. It knows them by their watermark header, or by the producer ID of a shard, which outlives the pipeline's
// deletion. It finds nothing in a topic that is missing, or that ACLs hide.
func LastWriters(ctx context.Context, c *client.Client, topic string) (pipelines []string, hasRecords bool, err error) {
	pipelines, hasRecords, err = lastWriters(ctx, c, topic)
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) {
		return nil, false, nil
	}
	return pipelines, hasRecords, err
}

func lastWriters(ctx context.Context, c *client.Client, topic string) (pipelines []string, hasRecords bool, _ error) {
	t, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, false, err
	}
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, logrange.Partitions(topic, len(t.Partitions))...)
	if err != nil {
		return nil, false, err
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
	writers, producers := map[string]bool{}, map[int64]bool{}
	for open > 0 {
		cursor, got, err := f.Next(ctx)
		if err != nil {
			return nil, false, err
		}
		hasRecords = addNamedWriters(writers, *got) || hasRecords
		for _, batch := range got.Batches {
			if h, err := logrecord.ParseHeader(batch); err == nil && h.Transactional() {
				producers[h.ProducerID] = true
			}
		}
		if got.Next >= ends[got.Partition] {
			cursor.Close()
			open--
		}
	}
	if len(producers) > 0 {
		err = addOwners(ctx, c, writers, slices.Collect(maps.Keys(producers)))
	}
	return slices.Sorted(maps.Keys(writers)), hasRecords, err
}

// addNamedWriters adds the pipelines that the watermark headers in the batches name, and reports whether there is any record.
func addNamedWriters(writers map[string]bool, batches client.Fetched) (hasRecords bool) {
	batches.From = 0 // the header is on the first record of a batch
	var records client.Records
	for records.Reset(&batches); records.Next(); {
		hasRecords = true
		for all := records.Headers(); all.Next(); {
			if string(all.Key) != sinkwatermark.Header {
				continue
			}
			if tag, ok := sinkwatermark.ParseHeaderValue(all.Value); ok && tag.Pipeline != "" {
				writers[tag.Pipeline] = true
			}
		}
	}
	return hasRecords
}

// shardID matches the transactional ID of a pipeline's shard.
var shardID = regexp.MustCompile(`^(.+)/\d+$`)

// addOwners adds the pipelines whose shards have one of the producer IDs.
func addOwners(ctx context.Context, c *client.Client, writers map[string]bool, producers []int64) error {
	req := kmsg.ListTransactionsRequest{ProducerIDFilters: producers, DurationFilterMillis: -1}
	resp, err := req.RequestWith(ctx, c.Cluster())
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); kerr.IsRetriable(err) {
		return fmt.Errorf("%w: %w", client.ErrRetriable, err)
	}
	for _, state := range resp.TransactionStates {
		if id := shardID.FindStringSubmatch(state.TransactionalID); id != nil && IsPipelineName(id[1]) {
			writers[id[1]] = true
		}
	}
	return nil
}

// ReadsNone reports whether this log knows that a pipeline has had none of the inputs, which are committed.Inputs.
func ReadsNone(ctx context.Context, c *client.Client, pipeline string, inputs []string) (bool, error) {
	its, err := inputsOf(ctx, c, pipeline)
	shared := func(input string) bool {
		return slices.ContainsFunc(its, func(other string) bool { return committed.MayShareRows(input, other) })
	}
	return len(its) > 0 && !slices.ContainsFunc(inputs, shared), err
}

// inputsOf returns the committed.Inputs of a pipeline's last epoch, and those of the deleted pipelines of that name.
func inputsOf(ctx context.Context, c *client.Client, pipeline string) (inputs []string, _ error) {
	last := &New(pipeline, nil).last
	if err := last.catchUp(ctx, c, pipeline+topicname.SplitsSuffix, 0); err != nil {
		return nil, err
	}
	if last.Fingerprints != nil {
		inputs = slices.Clone(last.Fingerprints.Inputs)
	}
	remains, err := keptRemains(ctx, c, pipeline)
	for _, r := range remains {
		inputs = append(inputs, r.Inputs...)
	}
	return slices.Compact(slices.Sorted(slices.Values(inputs))), err
}
