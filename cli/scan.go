package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/millrace/millrace/log/client"
)

// selection is the part of a topic that a command reads. Its fields are the flags of consume.
type selection struct {
	from                string
	count               int64 // 0 for no limit
	partition           int32 // -1 for all
	follow, uncommitted bool
}

// scan passes each selected record to visit. With --follow it calls flush after each fetch.
func (s *selection) scan(ctx context.Context, cl *client.Client, topic string, visit func(client.TopicPartition, *client.Records) error, flush func() error) error {
	from, ends, err := s.bounds(ctx, cl, topic)
	if err != nil {
		return err
	}
	isolation := client.ReadCommitted
	if s.uncommitted {
		isolation = client.ReadUncommitted
	}
	fetcher := cl.NewFetcher(client.FetcherOptions{Isolation: isolation})
	defer fetcher.Close()
	open := 0
	for tp, at := range from {
		if s.follow || at < ends[tp] {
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
			if !s.follow && records.Offset >= ends[got.Partition] {
				break
			}
			if err := visit(got.Partition, &records); err != nil {
				return err
			}
			if visited++; visited == s.count {
				return nil
			}
		}
		if err := records.Err(); err != nil {
			return err
		}
		if !s.follow && cursor.Position() >= ends[got.Partition] {
			cursor.Close()
			open--
		}
		if s.follow {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// bounds returns each partition's first offset to read and its current end offset.
func (s *selection) bounds(ctx context.Context, cl *client.Client, topic string) (from, ends map[client.TopicPartition]int64, err error) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	var all []client.TopicPartition
	for i := range t.Partitions {
		if s.partition < 0 || s.partition == int32(i) {
			all = append(all, client.TopicPartition{Topic: topic, Partition: int32(i)})
		}
	}
	if len(all) == 0 {
		return nil, nil, usagef("--partition %d: %s has %d", s.partition, topic, len(t.Partitions))
	}
	end := client.LastStable
	if s.uncommitted {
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
	case s.from == "start":
		return starts, ends, nil
	case s.from == "end":
		return ends, ends, nil
	}
	if offset, err := strconv.ParseInt(s.from, 10, 64); err == nil {
		from = map[client.TopicPartition]int64{}
		for tp, start := range starts {
			from[tp] = max(offset, start)
		}
		return from, ends, nil
	}
	at, err := s.time()
	if err != nil {
		return nil, nil, err
	}
	from, err = cl.ListOffsets(ctx, client.AtTimestamp(at.UnixMilli()), all...)
	return from, ends, err
}

// time parses --from as a time.
func (s *selection) time() (time.Time, error) {
	if at, ok := timeAgo(s.from, time.Now()); ok {
		return at, nil
	}
	at, err := time.Parse(time.RFC3339, s.from)
	if err != nil {
		return at, usagef("--from %q: use start, end, an offset, a time such as 2026-01-31T12:00:00Z, or a duration ago such as -1h30m", s.from)
	}
	return at, nil
}
