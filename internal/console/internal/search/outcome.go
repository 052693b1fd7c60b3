package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// The values of Record.Transaction.
const (
	aborted = "aborted"
	open    = "open"
	// unknown: the transaction has ended, but the log tells how only once an earlier one has ended too.
	unknown = "unknown"
)

// markOutcomes sets the Transaction of some records of a topic. A fetch of uncommitted records does not tell it.
func markOutcomes(ctx context.Context, cl *client.Client, topic string, records []Record) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	byPartition := map[int32][]*Record{}
	for i := range records {
		if r := &records[i]; r.Transaction == unknown {
			byPartition[r.Partition] = append(byPartition[r.Partition], r)
		}
	}
	for partition, theirs := range byPartition {
		slices.SortFunc(theirs, func(a, b *Record) int { return cmp.Compare(a.Offset, b.Offset) })
		if err := markPartition(ctx, cl, client.TopicPartition{Topic: topic, Partition: partition}, theirs); err != nil {
			return fmt.Errorf("the outcome of some transactions is unknown: %w", err)
		}
	}
	return nil
}

// markPartition takes records in order of offset. A stable one is aborted if a fetch of committed records omits it.
func markPartition(ctx context.Context, cl *client.Client, tp client.TopicPartition, records []*Record) error {
	stable, err := cl.ListOffsets(ctx, client.LastStable, tp)
	if err != nil {
		return err
	}
	fetcher := newFetcher(cl, client.ReadCommitted)
	defer fetcher.Close()
	got := &client.Fetched{}
	for i, r := range records {
		if r.Offset >= stable[tp] {
			return markOpen(ctx, cl, tp, records[i:])
		}
		if r.Offset >= got.Next {
			cursor := fetcher.OpenRange(tp, r.Offset, stable[tp])
			if _, got, err = nextRange(ctx, fetcher); err != nil {
				return err
			}
			cursor.Close()
		}
		r.Transaction = aborted
		for _, batch := range got.Batches {
			if h, err := record.ParseHeader(batch); err == nil && h.BaseOffset <= r.Offset && r.Offset <= h.LastOffset() {
				r.Transaction = ""
			}
		}
	}
	return nil
}

// markOpen marks those records whose producers have yet to end their transactions.
func markOpen(ctx context.Context, cl *client.Client, tp client.TopicPartition, records []*Record) error {
	req := kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}}
	resp, err := req.RequestWith(ctx, cl.Cluster())
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return cmp.Or(err, errors.New("the leader does not describe its producers"))
	}
	described := resp.Topics[0].Partitions[0]
	for _, p := range described.ActiveProducers {
		for _, r := range records {
			if r.producerID == p.ProducerID && p.CurrentTxnStartOffset >= 0 && r.Offset >= p.CurrentTxnStartOffset {
				r.Transaction = open
			}
		}
	}
	return kerr.ErrorForCode(described.ErrorCode)
}
