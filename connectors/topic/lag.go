package topic

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// longTransaction is how long a transaction must stay open before the records behind it count as lag. A pipeline that
// writes the topic nearly always has one open, but for an epoch only.
const longTransaction = 5 * time.Second

// openTransactions follows the partitions whose last stable offset is below their high watermark.
type openTransactions struct {
	first  map[client.TopicPartition]stableOffset
	oldest connector.OpenTransaction // of the long ones that a position has reached
}

// waitingRecords is what the last call of Lag has found.
type waitingRecords struct {
	positions logrange.Offsets
	from      logrange.Offsets // the first offsets that wait
	first     logrange.FirstRecords
}

// stableOffset is where an open transaction begins, and since when that is known.
type stableOffset struct {
	offset int64
	since  time.Time
}

// Lag implements connectors.LagReporter. Like a consumer group's lag it is a difference of offsets,
// so it includes transaction markers and records that compaction has removed. It leaves out those before the log's start.
func (s *source) Lag(ctx context.Context, positions map[connectors.Split][]byte) (map[connectors.Split]int64, error) {
	at, err := s.offsets(ctx, positions)
	if err != nil {
		return nil, err
	}
	ends, err := s.lagEnds(ctx, at)
	if err != nil {
		return nil, err
	}
	if err := s.waiting.skipDeleted(ctx, s.client, at, ends); err != nil {
		return nil, err
	}
	lag := make(map[connectors.Split]int64, len(positions))
	for split := range positions {
		tp := s.partitionOf(split)
		lag[split] = max(0, ends[tp]-s.waiting.from[tp])
	}
	return lag, nil
}

// WaitingSince implements connector.AgeReporter.
func (s *source) WaitingSince(ctx context.Context, splits []connectors.Split) map[connectors.Split]time.Time {
	from, since := logrange.Offsets{}, map[connectors.Split]time.Time{}
	for _, split := range splits {
		tp := s.partitionOf(split)
		from[tp] = s.waiting.from[tp]
	}
	written, _ := s.waiting.first.Times(ctx, s.client, from) // Lag and the readers report what keeps failing
	for _, split := range splits {
		if at, ok := written[s.partitionOf(split)]; ok {
			since[split] = at
		}
	}
	return since
}

// skipDeleted sets w.from. It asks for the start of a partition only if its position stands still, since a reader that
// moves has the records.
func (w *waitingRecords) skipDeleted(ctx context.Context, c *client.Client, at, ends logrange.Offsets) error {
	var still []client.TopicPartition
	for tp, offset := range at {
		if offset < ends[tp] && (w.positions == nil || offset == w.positions[tp]) {
			still = append(still, tp)
		}
	}
	starts, err := c.ListOffsets(ctx, client.Earliest, still...)
	w.positions, w.from = at, maps.Clone(at)
	for tp, start := range starts {
		w.from[tp] = max(at[tp], start)
	}
	return err
}

// OpenTransaction implements connector.TransactionReporter.
func (s *source) OpenTransaction() connector.OpenTransaction { return s.transactions.oldest }

// offsets decodes positions. A split without one is at the configured start.
func (s *source) offsets(ctx context.Context, positions map[connectors.Split][]byte) (map[client.TopicPartition]int64, error) {
	at := make(map[client.TopicPartition]int64, len(positions))
	var unread []client.TopicPartition
	for split, pos := range positions {
		tp := s.partitionOf(split)
		if len(pos) == 8 {
			at[tp] = int64(binary.BigEndian.Uint64(pos))
		} else if tp.Topic != "" {
			unread = append(unread, tp)
		}
	}
	starts, err := s.client.ListOffsets(ctx, s.start.spec(), unread...)
	maps.Copy(at, starts)
	return at, err
}

// lagEnds returns the offsets up to which records count as lag.
func (s *source) lagEnds(ctx context.Context, at map[client.TopicPartition]int64) (map[client.TopicPartition]int64, error) {
	ends, err := s.client.ListOffsets(ctx, client.HighWatermark, slices.Collect(maps.Keys(at))...)
	if err != nil {
		return nil, err
	}
	until := s.ends.Load()
	var behind []client.TopicPartition // none in an idle pipeline, which spares it the second request
	for tp := range at {
		if until != nil {
			ends[tp] = (*until)[s.number(tp)]
		} else if ends[tp] > at[tp] {
			behind = append(behind, tp)
		}
	}
	stable, err := s.client.ListOffsets(ctx, client.LastStable, behind...)
	if err != nil {
		return nil, err
	}
	s.transactions.update(at, stable, ends)
	return ends, nil
}

// update notes the open transactions, and lowers each end to its stable offset unless the transaction there is long.
func (t *openTransactions) update(at, stable, ends map[client.TopicPartition]int64) {
	was, now := t.first, time.Now()
	*t = openTransactions{first: map[client.TopicPartition]stableOffset{}}
	for _, tp := range slices.SortedFunc(maps.Keys(stable), comparePartitions) {
		if stable[tp] >= ends[tp] {
			continue
		}
		open, known := was[tp]
		if !known || open.offset != stable[tp] {
			open = stableOffset{stable[tp], now}
		}
		t.first[tp] = open
		switch {
		case now.Sub(open.since) < longTransaction:
			ends[tp] = open.offset
		case at[tp] >= open.offset && (t.oldest.Since.IsZero() || open.since.Before(t.oldest.Since)):
			t.oldest = connector.OpenTransaction{Topic: tp.Topic, Partition: tp.Partition, Since: open.since}
		}
	}
}

func comparePartitions(a, b client.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
