package remote

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// Selection is the part of a topic that a command reads. Its fields are the flags of consume.
type Selection struct {
	From                string
	Count               int64 // 0 for no limit
	Partition           int32 // -1 for all
	Follow, Uncommitted bool
}

// offsets has an offset for each partition.
type offsets = map[client.TopicPartition]int64

// errEnough ends a read that has visited Count records.
var errEnough = errors.New("enough records")

// Scan passes each selected record to visit. With --follow it calls flush after each fetch.
func (s *Selection) Scan(ctx context.Context, cl *client.Client, topic string, visit func(client.TopicPartition, *client.Records) error, flush func() error) error {
	from, ends, err := s.bounds(ctx, cl, topic)
	if err != nil {
		return err
	}
	sinceMs, skip := int64(math.MinInt64), offsets{}
	switch n, notNumber := strconv.ParseInt(s.From, 10, 64); {
	case s.From == "start":
	case s.From == "end":
		from = ends
	case notNumber != nil:
		since, ok := logview.ParseTime(s.From, time.Now(), time.UTC)
		if !ok {
			return term.Usagef("--from %q: use start, end, an offset, a number of last records such as -10, a time such as 2026-01-31T12:00:00Z, or a duration ago such as -1h30m", s.From)
		}
		// The look-up only saves reading: older records can follow what it finds, a transaction marker included.
		sinceMs = since.UnixMilli()
		from, err = cl.ListOffsets(ctx, client.AtTimestamp(sinceMs), slices.Collect(maps.Keys(from))...)
	case s.From[0] == '-':
		from, skip, err = s.last(ctx, cl, -max(n, -math.MaxInt64), from, ends)
	default:
		for tp, start := range from {
			from[tp] = max(n, start)
		}
	}
	if err != nil {
		return err
	}
	if s.Follow {
		ends = nil
	}
	var visited int64
	err = s.read(ctx, cl, from, ends, func(tp client.TopicPartition, r *client.Records) error {
		if len(skip) > 0 && skip[tp] > 0 {
			skip[tp]--
			return nil
		}
		if r.Timestamp < sinceMs {
			return nil
		}
		err := visit(tp, r)
		if visited++; err == nil && visited == s.Count {
			return errEnough
		}
		return err
	}, flush)
	if err == errEnough {
		return nil
	}
	return err
}

// read visits the records from some offsets up to others. Without ends it goes on, and calls flush after each fetch.
func (s *Selection) read(ctx context.Context, cl *client.Client, from, ends offsets, visit func(client.TopicPartition, *client.Records) error, flush func() error) error {
	r := logrange.Reader{Client: cl, Options: client.FetcherOptions{Isolation: client.ReadCommitted}, End: logrange.StopAtEnd}
	if s.Uncommitted {
		r.Options.Isolation = client.ReadUncommitted
	}
	if ends == nil {
		r.End, r.AfterFetch = logrange.IgnoreEnd, func(int64) error { return flush() }
	}
	return r.Read(ctx, from, ends, visit)
}

// last finds each partition's last n records: they begin after skip records from an offset. Markers,
// aborted records and compaction leave offsets without a record, so it counts backwards in growing steps.
func (s *Selection) last(ctx context.Context, cl *client.Client, n int64, starts, ends offsets) (from, skip offsets, err error) {
	from, skip = maps.Clone(ends), offsets{}
	for tp := range from {
		skip[tp] = -n
	}
	for {
		further := offsets{}
		for tp, at := range from {
			if skip[tp] < 0 && at > starts[tp] {
				further[tp] = at - min(max(n, ends[tp]-at), at-starts[tp])
			}
		}
		if len(further) == 0 {
			return from, skip, nil
		}
		count := func(tp client.TopicPartition, _ *client.Records) error { skip[tp]++; return nil }
		if err := s.read(ctx, cl, further, from, count, nil); err != nil {
			return nil, nil, err
		}
		maps.Copy(from, further)
	}
}

// bounds returns each selected partition's start offset and its current end offset.
func (s *Selection) bounds(ctx context.Context, cl *client.Client, topic string) (starts, ends offsets, err error) {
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
	starts, err = cl.ListOffsets(ctx, client.Earliest, all...)
	return starts, ends, err
}
