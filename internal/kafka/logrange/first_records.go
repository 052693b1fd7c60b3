package logrange

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// FirstRecords finds when the records at a reader's positions were written. It remembers its last answer, so a reader
// that stands still costs no request. The zero value is ready, and one goroutine at a time uses it.
type FirstRecords struct {
	from  Offsets
	times map[client.TopicPartition]time.Time
}

// Times returns the timestamp of the first committed record from each offset on, where there is one that has a
// timestamp. The caller must not modify either map.
func (f *FirstRecords) Times(ctx context.Context, c *client.Client, from Offsets) (map[client.TopicPartition]time.Time, error) {
	unknown := maps.Clone(from)
	maps.DeleteFunc(f.times, func(tp client.TopicPartition, _ time.Time) bool {
		at, asked := from[tp]
		return !asked || at != f.from[tp]
	})
	maps.DeleteFunc(unknown, func(tp client.TopicPartition, _ int64) bool { return !f.times[tp].IsZero() })
	f.from = from
	if len(unknown) == 0 {
		return f.times, nil
	}
	ends, err := c.ListOffsets(ctx, client.LastStable, slices.Collect(maps.Keys(unknown))...)
	if err != nil {
		return nil, err
	}
	found, err := FirstTimes(ctx, c, unknown, ends)
	if errors.As(err, new(*client.OffsetOutOfRangeError)) { // they have just been deleted
		return f.times, nil
	} else if err != nil {
		return nil, err
	}
	maps.DeleteFunc(found, func(_ client.TopicPartition, at time.Time) bool { return at.UnixMilli() <= 0 })
	maps.Copy(found, f.times)
	f.times = found
	return found, nil
}
