package logrange

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	// longTransaction is how long transactions may overlap unmentioned. Those of a pipeline's workers always do, but for an epoch only.
	longTransaction = 5 * time.Second
	// sampleBytes is how much is read at each end of the offsets that a transaction hides.
	sampleBytes = 64 << 10
)

// OpenTransaction hides the offsets [From, To) of a partition from readers of committed records.
type OpenTransaction struct {
	client.TopicPartition
	From, To int64
	// Blocks is set if it also hides a record that has no transaction, or has long hidden those of another
	// transaction. Its own records do not count, since they may never be committed.
	Blocks bool
}

// OpenTransactions returns the transactions that are still open at some last stable offsets, in order.
// With onlyLong it reads no records until a transaction is long.
func OpenTransactions(ctx context.Context, c *client.Client, stable Offsets, onlyLong bool) ([]OpenTransaction, error) {
	ends, err := c.ListOffsets(ctx, client.HighWatermark, slices.Collect(maps.Keys(stable))...)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(ends, func(tp client.TopicPartition, end int64) bool { return end <= stable[tp] })
	if len(ends) == 0 {
		return nil, nil
	}
	behind := slices.SortedFunc(maps.Keys(ends), func(a, b client.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	still, err := c.ListOffsets(ctx, client.LastStable, behind...) // or the ends have merely grown
	if err != nil {
		return nil, err
	}
	// Markers have the broker's time, so a writer that commits often is recent even if its records are not.
	recent, err := c.ListOffsets(ctx, client.AtTimestamp(time.Now().Add(-longTransaction).UnixMilli()), behind...)
	if err != nil {
		return nil, err
	}
	var open []OpenTransaction
	for _, tp := range behind {
		if still[tp] != stable[tp] {
			continue
		}
		t := OpenTransaction{TopicPartition: tp, From: stable[tp], To: ends[tp]}
		if long := recent[tp] > t.From; long || !onlyLong {
			plain, others := t.sample(ctx, c)
			t.Blocks = plain || long && others
		}
		open = append(open, t)
	}
	return open, ctx.Err()
}

// BlockedText describes the transactions that block, with a remedy. It returns "" if none does.
func BlockedText(open []OpenTransaction) string {
	blocking := slices.DeleteFunc(slices.Clone(open), func(t OpenTransaction) bool { return !t.Blocks })
	if len(blocking) == 0 {
		return ""
	}
	t, more := blocking[0], ""
	if n := len(blocking); n > 1 {
		more = fmt.Sprintf(" (%d partitions have one)", n)
	}
	return fmt.Sprintf("an open transaction hides the records of %s from offset %d on%s; find its producer with: millrace txn producers %s --open",
		t.TopicPartition, t.From, more, t.Topic)
}

// sample reports whether the first and last hidden batches include one without a transaction, and one of another
// transaction. What cannot be read counts as the latter.
func (t OpenTransaction) sample(ctx context.Context, c *client.Client) (plain, others bool) {
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadUncommitted, PartitionMaxBytes: sampleBytes, MaxWait: time.Millisecond})
	defer f.Close()
	owner := int64(-1)
	for from := t.From; from < t.To; {
		cursor := f.OpenRange(t.TopicPartition, from, t.To)
		got, err := cursor.Next(ctx)
		if err != nil || got.Next == from {
			return plain, true
		}
		covered := from
		for _, batch := range got.Batches {
			h, err := record.ParseHeader(batch)
			if err != nil || h.BaseOffset >= t.To {
				break
			}
			if owner < 0 {
				owner = h.ProducerID
			}
			plain, others = plain || !h.Transactional(), others || h.ProducerID != owner
			covered = h.LastOffset() + 1
		}
		others = others || covered < min(got.Next, t.To) // a marker, which this transaction has yet to get
		from = max(got.Next, t.To-1)
		cursor.Close()
	}
	return plain, others
}
