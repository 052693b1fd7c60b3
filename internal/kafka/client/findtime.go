package client

import (
	"context"
	"fmt"
)

// FindTime returns the offset of each partition's first committed record with a timestamp at or after
// ms (milliseconds since the Unix epoch). A partition without one gets an offset behind its committed records.
//
// A broker's look-up by time also matches transaction markers, which carry the clock's time. Among
// records that carry an older event time, it finds the first marker whatever it is asked for. So FindTime
// reads on from the broker's answer, which needs the right to read and, on such a topic, takes time.
func (c *Client) FindTime(ctx context.Context, ms int64, partitions ...TopicPartition) (map[TopicPartition]int64, error) {
	found, err := c.ListOffsets(ctx, AtTimestamp(ms), partitions...)
	if err != nil {
		return nil, err
	}
	ends, err := c.ListOffsets(ctx, LastStable, partitions...)
	if err != nil {
		return nil, err
	}
	fetcher, open := c.NewFetcher(FetcherOptions{Isolation: ReadCommitted}), 0
	defer fetcher.Close()
	for tp, at := range found {
		if at < ends[tp] {
			fetcher.Open(tp, at)
			open++
		}
	}
	var records Records
	defer records.Release()
	for open > 0 {
		cursor, got, err := fetcher.Next(ctx)
		if err != nil {
			return nil, fmt.Errorf("find a record by its time: %w", err)
		}
		tp, matched := got.Partition, false
		for records.Reset(got); !matched && records.Next(); {
			matched = records.Timestamp >= ms
		}
		if err := records.Err(); err != nil {
			return nil, fmt.Errorf("find a record of %s by its time: %w", tp, err)
		}
		found[tp] = cursor.Position()
		if matched {
			found[tp] = records.Offset
		}
		if matched || found[tp] >= ends[tp] {
			cursor.Close()
			open--
		}
	}
	return found, nil
}
