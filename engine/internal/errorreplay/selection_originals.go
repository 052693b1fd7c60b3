package errorreplay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// fetchOriginals gives each chosen request its source record. A letter has neither the record's headers nor its
// timestamp, so the record comes from its topic if it is still there.
func (s *selection) fetchOriginals(ctx context.Context) error {
	f := &finder{client: s.options.Client}
	defer f.close()
	for _, c := range s.inOrder() {
		if c.source == nil {
			continue
		}
		if topic, partition := topicname.CutPartition(c.Record.Split); s.options.Plan.SourceTopics(c.source).Has(topic) {
			original, err := f.find(ctx, client.TopicPartition{Topic: topic, Partition: partition}, c.Record.Offset)
			if err != nil {
				return fmt.Errorf("read the record %s:%d again: %w", c.Record.Split, c.Record.Offset, err)
			}
			if original != nil && s.useOriginal(c, original) {
				continue
			}
		}
		if why := s.useLetter(c); why != "" {
			s.refuse(c, why)
		}
	}
	return nil
}

// useOriginal completes a choice with the record at its offset in the source's topic, and reports whether that is the
// record of the letter.
func (s *selection) useOriginal(c *choice, original *record.Record) bool {
	r, raw := &c.Record, c.letter.Raw
	switch {
	case raw == nil || bytes.Equal(raw, original.Value) || mayBeTruncated(c.letter) && bytes.HasPrefix(original.Value, raw):
		grows := len(original.Value) - len(raw)
		if s.bytes += grows; grows > 0 && s.bytes-grows >= s.options.MaxBytes {
			delete(s.chosen, c.Key)
			s.Left += c.letters
			return true
		}
		r.Value, r.Cause = bytes.Clone(original.Value), ""
	case mayBeTruncated(c.letter) || !plan.Unpacks(c.source) || !plan.HasIntake(c.source) && !bytes.Equal(c.letter.Key, original.Key):
		return false
	} // Otherwise the letter holds one row of the record.
	r.Key = bytes.Clone(original.Key)
	r.TimestampMs = original.Timestamp
	r.Bare = false
	for h := original.Headers(); h.Next(); {
		r.Headers = append(r.Headers, record.KV{Key: append([]byte{}, h.Key...), Value: bytes.Clone(h.Value)})
	}
	return true
}

// finder reads single records, partition by partition and with ascending offsets.
type finder struct {
	client  *client.Client
	fetcher *client.Fetcher

	partition  client.TopicPartition
	start, end int64
	cursor     *client.Cursor // nil until a record of the partition is fetched
	records    client.Records
	at         bool // records is positioned at a record of the last fetch
}

// find returns the record at an offset, valid until the next call, or nil if it is gone.
func (f *finder) find(ctx context.Context, tp client.TopicPartition, offset int64) (*record.Record, error) {
	if tp != f.partition {
		if err := f.enter(ctx, tp); err != nil {
			return nil, err
		}
	}
	if offset < f.start || offset >= f.end {
		return nil, nil
	}
	if f.cursor == nil {
		f.cursor = f.fetcher.Open(tp, offset)
	} else if offset > f.cursor.Position() {
		f.cursor.SeekTo(offset)
	}
	for f.cursor.Position() <= offset {
		got, err := f.cursor.Next(ctx)
		if err != nil {
			return nil, err
		}
		f.records.Reset(got)
		f.at = f.records.Next()
	}
	for f.at && f.records.Offset < offset {
		f.at = f.records.Next()
	}
	if !f.at || f.records.Offset != offset {
		return nil, f.records.Err()
	}
	return &f.records.Record, nil
}

// enter switches to another partition. A partition that does not exist is treated as empty.
func (f *finder) enter(ctx context.Context, tp client.TopicPartition) error {
	f.close()
	*f = finder{client: f.client, partition: tp, fetcher: f.client.NewFetcher(client.FetcherOptions{MaxWait: time.Millisecond, PartitionMaxBytes: 256 << 10, BufferBytes: 256 << 10})}
	starts, err := f.client.ListOffsets(ctx, client.Earliest, tp)
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	} else if err != nil {
		return err
	}
	ends, err := f.client.ListOffsets(ctx, client.HighWatermark, tp)
	f.start, f.end = starts[tp], ends[tp]
	return err
}

func (f *finder) close() {
	if f.fetcher != nil {
		_ = f.fetcher.Close() // it has only read
	}
}
