package topic

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/log/client"
)

// Range is a service that narrows what a source reads; see connectors.Env.WithService.
type Range struct {
	// From holds the offset at which a partition begins, in place of `start`.
	From map[int32]int64
	// Until, if not nil, holds the offsets that `end: latest` stands for. A partition that it lacks is not read.
	Until map[int32]int64
	// StopAfter, if not zero, ends each partition of such a source before its first record with a later timestamp.
	StopAfter time.Time
}

// end returns the offset before which a partition ends.
//
// The ends are looked up when the first partition is opened, which a standby does only once it takes over. They
// then stay, so that retries do not chase a growing topic. Records beyond the last stable offset could not be
// read before some transaction has ended.
func (s *source) end(ctx context.Context, partition int32) (int64, error) {
	if !s.bounded {
		return math.MaxInt64, nil
	}
	if s.ends.Load() == nil {
		found, err := s.client.ListOffsets(ctx, client.LastStable, logrange.Partitions(s.topic, int(max(s.partitions.Load(), partition+1)))...)
		if err != nil {
			return 0, fmt.Errorf("find the end of %s: %w", s.topic, err)
		}
		ends := map[int32]int64{}
		for tp, offset := range found {
			ends[tp.Partition] = offset
		}
		s.ends.CompareAndSwap(nil, &ends)
	}
	return (*s.ends.Load())[partition], nil
}

// finish returns io.EOF once a result has had the last position. Without that, a partition that ends with
// no rows would not commit how far it has come.
func (r *reader) finish() error {
	r.cursor.Close() // what it has fetched beyond the end would take the other partitions' buffer
	if r.finished {
		return io.EOF
	}
	r.finished = true
	return nil
}
