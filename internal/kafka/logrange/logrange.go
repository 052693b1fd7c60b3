// Package logrange reads the records of partitions from one offset to another.
package logrange

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Offsets has an offset for each partition.
type Offsets = map[client.TopicPartition]int64

// End is how a Reader treats a partition's end offset.
type End int

const (
	StopAtEnd  End = iota // visit only the records before it
	MayPassEnd            // also visit the rest of the fetch that reaches it
	IgnoreEnd             // read until the context ends
)

// Reader reads ranges of offsets. Each read has a fetcher of its own.
type Reader struct {
	Client  *client.Client
	Options client.FetcherOptions
	End     End
	// AfterFetch, if not nil, is called once a fetch's records are visited, with the partition's next offset.
	AfterFetch func(next int64) error
}

// Read visits the records of the partitions in from, each partition in order. A record is valid only during
// its visit. Read returns the first error unwrapped: a *client.OffsetOutOfRangeError if records have been deleted.
func (r Reader) Read(ctx context.Context, from, to Offsets, visit func(client.TopicPartition, *client.Records) error) error {
	f := r.Client.NewFetcher(r.Options)
	defer f.Close()
	open := 0
	for tp, at := range from {
		if r.End == IgnoreEnd {
			f.Open(tp, at)
			open++
		} else if at < to[tp] {
			f.OpenRange(tp, at, to[tp])
			open++
		}
	}
	var records client.Records
	for open > 0 {
		cursor, got, err := f.Next(ctx)
		if err != nil {
			return err
		}
		end := to[got.Partition]
		for records.Reset(got); records.Next() && (r.End != StopAtEnd || records.Offset < end); {
			if err := visit(got.Partition, &records); err != nil {
				return err
			}
		}
		if err = records.Err(); err == nil && r.AfterFetch != nil {
			err = r.AfterFetch(got.Next)
		}
		if err != nil {
			return err
		}
		if r.End != IgnoreEnd && got.Next >= end {
			cursor.Close()
			open--
		}
	}
	return nil
}

// ReadPartition is Read for one partition.
func (r Reader) ReadPartition(ctx context.Context, tp client.TopicPartition, from, to int64, visit func(*client.Records) error) error {
	return r.Read(ctx, Offsets{tp: from}, Offsets{tp: to}, func(_ client.TopicPartition, records *client.Records) error { return visit(records) })
}

// FirstTimes returns the timestamp of the first committed record in each range that has one. It reads all partitions at once.
func FirstTimes(ctx context.Context, c *client.Client, from, to Offsets) (map[client.TopicPartition]time.Time, error) {
	const partitionBytes = 16 << 10 // a larger first batch is sent all the same
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: partitionBytes, MaxWait: time.Millisecond})
	defer f.Close()
	open := 0
	for tp, at := range from {
		if at < to[tp] {
			f.OpenRange(tp, at, to[tp])
			open++
		}
	}
	var records client.Records
	defer records.Release()
	times := map[client.TopicPartition]time.Time{}
	for open > 0 {
		cursor, got, err := f.Next(ctx)
		if err != nil {
			return nil, err
		}
		records.Reset(got)
		found := records.Next()
		if err := records.Err(); err != nil {
			return nil, err
		}
		if found {
			times[got.Partition] = time.UnixMilli(records.Timestamp).UTC()
		}
		if found || got.Next >= to[got.Partition] {
			cursor.Close()
			open--
		}
	}
	return times, nil
}

// Partitions returns the first count partitions of a topic.
func Partitions(topic string, count int) []client.TopicPartition {
	all := make([]client.TopicPartition, count)
	for i := range all {
		all[i] = client.TopicPartition{Topic: topic, Partition: int32(i)}
	}
	return all
}

// PartitionsOf returns all partitions of some topics.
func PartitionsOf(topics []*client.Topic) (all []client.TopicPartition) {
	for _, t := range topics {
		all = append(all, Partitions(t.Name, len(t.Partitions))...)
	}
	return all
}

// Bounds returns the first offsets of partitions, and then their ends.
func Bounds(ctx context.Context, c *client.Client, end client.OffsetSpec, partitions ...client.TopicPartition) (starts, ends Offsets, err error) {
	if starts, err = c.ListOffsets(ctx, client.Earliest, partitions...); err == nil {
		ends, err = c.ListOffsets(ctx, end, partitions...)
	}
	return starts, ends, err
}

// SameOffsets reports whether an offset names the same record in two descriptions of a topic, of which the earlier may be nil.
// It need not after an unclean election, or if the brokers give topics no ID.
func SameOffsets(earlier, now *client.Topic) bool {
	sameLeader := func(a, b client.Partition) bool { return a.LeaderEpoch == b.LeaderEpoch }
	return earlier != nil && now.ID != [16]byte{} && now.ID == earlier.ID && slices.EqualFunc(now.Partitions, earlier.Partitions, sameLeader)
}
