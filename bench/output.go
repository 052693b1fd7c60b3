package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/kafka/client"
)

// sameOutput runs both sides once over the same input and compares what they
// wrote, as JSON values in any order.
func (c comparison) sameOutput(ctx context.Context, b *fixture, input string, n int) error {
	ours, err := b.output(ctx)
	if err != nil {
		return err
	}
	if err := b.millrace(ctx, c, input, ours, n, exactlyOnce); err != nil {
		return err
	}
	theirs, err := b.output(ctx)
	if err != nil {
		return err
	}
	if err := runNaive(ctx, b, input, theirs, n, c.naive); err != nil {
		return err
	}
	a, err := b.rowsOf(ctx, ours)
	if err != nil {
		return err
	}
	z, err := b.rowsOf(ctx, theirs)
	if err != nil {
		return err
	}
	if len(a) == 0 {
		return fmt.Errorf("nothing came out of %d events: raise -naive-rows", n)
	}
	if !maps.Equal(a, z) {
		return fmt.Errorf("the outputs differ: millrace wrote %d different rows, the naive program %d", len(a), len(z))
	}
	return b.client.DeleteTopics(ctx, ours, theirs)
}

// rowsOf counts the rows of a topic, each as canonical JSON.
func (b *fixture) rowsOf(ctx context.Context, topic string) (map[string]int, error) {
	rows := map[string]int{}
	return rows, b.eachRecord(ctx, topic, func(_, value []byte) error {
		var v any
		if err := json.Unmarshal(value, &v); err != nil {
			return err
		}
		text, err := json.Marshal(v)
		rows[string(text)]++
		return err
	})
}

// outputChecker verifies that all timed runs write the same rows.
type outputChecker struct {
	b *fixture
	// table compares only the last row of each key.
	table bool
	first *fingerprint
}

// fingerprint is an order-independent hash of a multiset of rows.
type fingerprint struct {
	Rows int
	Sum  uint64 // of the rows' hashes
}

// check compares a topic with the first one and deletes it.
func (s *outputChecker) check(ctx context.Context, topic string) error {
	var f fingerprint
	latest := map[uint64]uint64{}
	err := s.b.eachRecord(ctx, topic, func(key, value []byte) error {
		if s.table {
			k := xxh3.Hash(key)
			if old, ok := latest[k]; ok {
				f.Rows, f.Sum = f.Rows-1, f.Sum-old
			}
			if value == nil {
				delete(latest, k)
				return nil
			}
			latest[k] = xxh3.Hash(value)
		}
		f.Rows, f.Sum = f.Rows+1, f.Sum+xxh3.Hash(value)
		return nil
	})
	if err != nil {
		return err
	}
	if s.first == nil {
		s.first = &f
	}
	if f != *s.first {
		return fmt.Errorf("two runs wrote different rows: %d and %d of them", s.first.Rows, f.Rows)
	}
	s.b.written = f
	return s.b.client.DeleteTopics(ctx, topic)
}

// eachRecord reads a topic's committed records. It reads up to the high watermark, because the last
// stable offset lags an acknowledged commit until the markers are written.
func (b *fixture) eachRecord(ctx context.Context, topic string, do func(key, value []byte) error) error {
	ends, err := b.client.ListOffsets(ctx, client.HighWatermark, partitionsOf(topic)...)
	if err != nil {
		return err
	}
	f := b.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer f.Close()
	open := 0
	for tp, end := range ends {
		if end > 0 {
			f.Open(tp, 0)
			open++
		}
	}
	var records client.Records
	for open > 0 {
		c, got, err := f.Next(ctx)
		if err != nil {
			return err
		}
		for records.Reset(got); records.Next(); {
			if err := do(records.Key, records.Value); err != nil {
				return err
			}
		}
		if err := records.Err(); err != nil {
			return err
		}
		if c.Position() >= ends[got.Partition] {
			c.Close()
			open--
		}
	}
	return nil
}
