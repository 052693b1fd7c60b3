package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/millrace/millrace/log/client"
)

// scan passes each selected record to visit. With --follow it calls flush after each fetch.
func (f *consumeFlags) scan(ctx context.Context, cl *client.Client, topic string, visit func(client.TopicPartition, *client.Records) error, flush func() error) error {
	from, ends, err := f.bounds(ctx, cl, topic)
	if err != nil {
		return err
	}
	isolation := client.ReadCommitted
	if f.uncommitted {
		isolation = client.ReadUncommitted
	}
	fetcher := cl.NewFetcher(client.FetcherOptions{Isolation: isolation})
	defer fetcher.Close()
	open := 0
	for tp, at := range from {
		if f.follow || at < ends[tp] {
			fetcher.Open(tp, at)
			open++
		}
	}
	var visited int64
	var records client.Records
	for open > 0 {
		cursor, got, err := fetcher.Next(ctx)
		if err != nil {
			return err
		}
		for records.Reset(got); records.Next(); {
			if !f.follow && records.Offset >= ends[got.Partition] {
				break
			}
			if err := visit(got.Partition, &records); err != nil {
				return err
			}
			if visited++; visited == f.count {
				return nil
			}
		}
		if err := records.Err(); err != nil {
			return err
		}
		if !f.follow && cursor.Position() >= ends[got.Partition] {
			cursor.Close()
			open--
		}
		if f.follow {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// bounds returns each partition's first offset to read and its current end offset.
func (f *consumeFlags) bounds(ctx context.Context, cl *client.Client, topic string) (from, ends map[client.TopicPartition]int64, err error) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	var all []client.TopicPartition
	for i := range t.Partitions {
		if f.partition < 0 || f.partition == int32(i) {
			all = append(all, client.TopicPartition{Topic: topic, Partition: int32(i)})
		}
	}
	if len(all) == 0 {
		return nil, nil, usagef("--partition %d: %s has %d", f.partition, topic, len(t.Partitions))
	}
	end := client.LastStable
	if f.uncommitted {
		end = client.HighWatermark
	}
	if ends, err = cl.ListOffsets(ctx, end, all...); err != nil {
		return nil, nil, err
	}
	starts, err := cl.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case f.from == "start":
		return starts, ends, nil
	case f.from == "end":
		from = map[client.TopicPartition]int64{}
		for tp, at := range ends {
			from[tp] = at
		}
		return from, ends, nil
	}
	if offset, err := strconv.ParseInt(f.from, 10, 64); err == nil {
		from = map[client.TopicPartition]int64{}
		for tp, start := range starts {
			from[tp] = max(offset, start)
		}
		return from, ends, nil
	}
	at, err := f.time()
	if err != nil {
		return nil, nil, err
	}
	from, err = cl.ListOffsets(ctx, client.AtTimestamp(at.UnixMilli()), all...)
	return from, ends, err
}

// time parses --from as a time.
func (f *consumeFlags) time() (time.Time, error) {
	if at, ok := timeAgo(f.from, time.Now()); ok {
		return at, nil
	}
	at, err := time.Parse(time.RFC3339, f.from)
	if err != nil {
		return at, usagef("--from %q: use start, end, an offset, a time such as 2026-01-31T12:00:00Z, or a duration ago such as -1h30m", f.from)
	}
	return at, nil
}
