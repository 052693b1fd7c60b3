package topic

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// Range is a service that narrows what a source reads; see connectors.Env.WithService. Its maps are by
// connectors.Split.Partition.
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
func (s *source) end(ctx context.Context, tp client.TopicPartition) (int64, error) {
	if !s.bounded {
		return math.MaxInt64, nil
	}
	if s.ends.Load() == nil {
		all := s.listedPartitions()
		if !slices.Contains(all, tp) { // the split is opened without Splits
			all = slices.Concat(all, logrange.Partitions(tp.Topic, int(tp.Partition)+1)[min(len(all), int(tp.Partition)):])
		}
		found, err := s.client.ListOffsets(ctx, client.LastStable, all...)
		if err != nil {
			return 0, fmt.Errorf("find the end of %s: %w", s.topics, err)
		}
		ends := map[int32]int64{}
		for tp, offset := range found {
			ends[s.number(tp)] = offset
		}
		s.ends.CompareAndSwap(nil, &ends)
	}
	return (*s.ends.Load())[s.number(tp)], nil
}

// FindEnds implements connector.EndFinder. The ends are the high watermarks: a record can be acknowledged while an open
// transaction still hides it, and so can a commit before its marker is written.
func (s *source) FindEnds(ctx context.Context, splits []connectors.Split) (connector.Reached, error) {
	var partitions []client.TopicPartition
	for _, split := range splits {
		if tp := s.partitionOf(split); tp.Topic != "" {
			partitions = append(partitions, tp)
		}
	}
	ends, err := s.client.ListOffsets(ctx, client.HighWatermark, partitions...)
	return func(split connectors.Split, position []byte) bool {
		end := ends[s.partitionOf(split)]
		return end == 0 || len(position) >= 8 && int64(binary.BigEndian.Uint64(position)) >= end
	}, err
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
