package committed

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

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
func (l *Log) readSplitsBy(ctx context.Context, marks map[client.TopicPartition]client.Committed) (recorded *Recorded, err error) {
	tp := splitsPartition(l.plan)
	err = l.readLastEpoch(ctx, tp, marks[tp], func() (uint64, error) {
		recorded = NewRecorded()
		err := l.scanSplits(ctx, recorded)
		return recorded.Epoch.Epoch, err
	})
	return recorded, err
}

// scanSplits reads the splits topic. Its active segment holds the records of many thousands of
// epochs, so only the last record of each key is decoded.
func (l *Log) scanSplits(ctx context.Context, into *Recorded) error {
	type record struct {
		key, value []byte
		offset     int64
	}
	last := map[string]*record{}
	err := l.ReadWithOffsets(ctx, l.plan.SplitsTopic(), []int64{0}, func(_ int32, offset int64, key, value []byte) error {
		if value == nil {
			if bytes.HasPrefix(key, []byte(markKind+"/")) || bytes.HasPrefix(key, []byte("split/")) {
				delete(last, string(key))
			}
			return nil // see Recorded.Apply
		}
		r := last[string(key)]
		if r == nil {
			r = &record{key: bytes.Clone(key), value: []byte{}}
			last[string(key)] = r
		}
		r.value, r.offset = append(r.value[:0], value...), offset
		return nil
	})
	for _, r := range slices.SortedFunc(maps.Values(last), func(a, b *record) int { return cmp.Compare(a.offset, b.offset) }) {
		if err == nil {
			err = into.Apply(0, r.key, r.value)
		}
		*r = record{} // free the memory early: a source's folder can have a hundred thousand files
	}
	return err
}
