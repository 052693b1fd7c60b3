package committed

import (
	"bytes"
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/kafka/client"
)

// readSplits returns the content of the splits topic. Callers may write the result back, so it checks against the group's
// offsets that no replaced leader has answered.
func (l *Log) readSplits(ctx context.Context) (*Recorded, error) {
	marks, err := l.client.FetchOffsets(ctx, l.plan.Graph.Name, false)
	if err != nil && !l.mayIgnore(err) {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	return l.readSplitsBy(ctx, marks)
}

// readSplitsBy is readSplits for a caller that has fetched the group's offsets.
func (l *Log) readSplitsBy(ctx context.Context, marks map[client.TopicPartition]client.Committed) (*Recorded, error) {
	stored, err := l.readRecords(ctx, marks)
	if err != nil {
		return nil, err
	}
	return l.decode(ctx, stored)
}

// readRecords returns the records of the splits topic, in whichever format they have.
func (l *Log) readRecords(ctx context.Context, marks map[client.TopicPartition]client.Committed) (stored Records, err error) {
	tp := splitsPartition(l.plan)
	err = l.readLastEpoch(ctx, tp, marks[tp], func() (uint64, error) {
		stored, err = l.scanSplits(ctx)
		var full, delta struct{ Epoch uint64 }
		decodeSide(stored[EpochKey], &full) // Log.decode reports a record that does not parse
		decodeSide(stored[DeltaKey], &delta)
		return max(full.Epoch, delta.Epoch), err
	})
	if err != nil {
		return nil, fmt.Errorf("read the splits topic: %w", err)
	}
	return stored, nil
}

// scanSplits reads the splits topic. Its active segment holds the records of many thousands of epochs, so it decodes
// none of them.
func (l *Log) scanSplits(ctx context.Context) (Records, error) {
	last := Records{}
	return last, l.ReadTopic(ctx, l.plan.SplitsTopic(), []int64{0}, func(_ int32, key, value []byte) error {
		if value == nil {
			delete(last, string(key))
		} else if was := last[string(key)]; was != nil {
			last[string(key)] = append(was[:0], value...)
		} else {
			last[string(key)] = bytes.Clone(value)
		}
		return nil
	})
}
