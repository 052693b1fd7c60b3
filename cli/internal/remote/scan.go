package remote

import (
	"context"
	"strconv"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/log/client"
)

// Selection is the part of a topic that a command reads. Its fields are the flags of consume.
type Selection struct {
	From                string
	Count               int64 // 0 for no limit
	Partition           int32 // -1 for all
	Follow, Uncommitted bool
}

// Scan passes each selected record to visit. With --follow it calls flush after each fetch.
func (s *Selection) Scan(ctx context.Context, cl *client.Client, topic string, visit func(client.TopicPartition, *client.Records) error, flush func() error) error {
	from, ends, err := s.bounds(ctx, cl, topic)
	if err != nil {
		return err
	}
	isolation := client.ReadCommitted
	if s.Uncommitted {
		isolation = client.ReadUncommitted
	}
	fetcher := cl.NewFetcher(client.FetcherOptions{Isolation: isolation})
	defer fetcher.Close()
	open := 0
	for tp, at := range from {
		if s.Follow || at < ends[tp] {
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
			if !s.Follow && records.Offset >= ends[got.Partition] {
				break
			}
			if err := visit(got.Partition, &records); err != nil {
				return err
			}
			if visited++; visited == s.Count {
				return nil
			}
		}
		if err := records.Err(); err != nil {
			return err
		}
		if !s.Follow && cursor.Position() >= ends[got.Partition] {
			cursor.Close()
			open--
		}
		if s.Follow {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// bounds returns each partition's first offset to read and its current end offset.
func (s *Selection) bounds(ctx context.Context, cl *client.Client, topic string) (from, ends map[client.TopicPartition]int64, err error) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	var all []client.TopicPartition
	for i := range t.Partitions {
		if s.Partition < 0 || s.Partition == int32(i) {
			all = append(all, client.TopicPartition{Topic: topic, Partition: int32(i)})
		}
	}
	if len(all) == 0 {
		return nil, nil, term.Usagef("--partition %d: %s has %d", s.Partition, topic, len(t.Partitions))
	}
	end := client.LastStable
	if s.Uncommitted {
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
	case s.From == "start":
		return starts, ends, nil
	case s.From == "end":
		return ends, ends, nil
	}
	if offset, err := strconv.ParseInt(s.From, 10, 64); err == nil {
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
func (s *Selection) time() (time.Time, error) {
	if at, ok := term.TimeAgo(s.From, time.Now()); ok {
		return at, nil
	}
	at, err := time.Parse(time.RFC3339, s.From)
	if err != nil {
		return at, term.Usagef("--from %q: use start, end, an offset, a time such as 2026-01-31T12:00:00Z, or a duration ago such as -1h30m", s.From)
	}
	return at, nil
}
