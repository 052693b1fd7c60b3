package committed

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
)

// A rewind reads a source's topic again, and compaction may have removed some of its records by then. This file finds the
// holes that compaction has left.

// Holes is what compaction has removed from a range of offsets.
type Holes struct {
	// End is the offset after the last record that is gone; 0 if none is.
	End int64
	// LatestMs is the highest record timestamp in the batches that remain.
	LatestMs int64
	// Possible is set unless the topic is known not to be compacted.
	Possible bool
}

// Compaction is a gap that a rewind has found in a compacted partition. A later rewind or rebuild looks for holes only up
// to the committed position. So it would miss this gap until the workers have read that far again.
type Compaction struct {
	Until   int64 `json:"until"`   // the position before the rewind
	Highest int64 `json:"highest"` // the highest event time that the gap affects
}

// KeepCompactions makes the next epoch record the gaps that a rewind has found, by partition. They replace the gaps of
// earlier rewinds.
func (rw *Rewinds) KeepCompactions(all map[string]Compaction) { rw.compactions = all }

// CompactionAhead returns the recorded gap of a partition if position is still before the gap's Until, and otherwise nil.
func (rw *Rewinds) CompactionAhead(tp client.TopicPartition, position int64) *Compaction {
	if found := rw.compactions[tp.String()]; position < found.Until {
		return &found
	}
	return nil
}

// Compacted returns the holes in the offsets [from, until). Only the batch headers show holes, so it fetches the whole
// range, unless the topic is known not to be compacted.
func (l *Log) Compacted(ctx context.Context, tp client.TopicPartition, from, until int64) (holes Holes, err error) {
	configs, err := l.client.TopicConfigs(ctx, tp.Topic)
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) || err == nil && !strings.Contains(configs["cleanup.policy"], "compact") {
		return holes, err
	}
	return l.readHoles(ctx, tp, from, until)
}

func (l *Log) readHoles(ctx context.Context, tp client.TopicPartition, from, until int64) (Holes, error) {
	holes := Holes{Possible: true}
	t, err := l.client.DescribeTopic(ctx, tp.Topic)
	if err != nil {
		return holes, err
	}
	for from < until {
		batches, err := logrange.FetchBatches(ctx, l.client, t, tp.Partition, from, readAheadBytes/2)
		if err != nil {
			return holes, fmt.Errorf("look for compacted records in %s: %w", tp, err)
		}
		fetchedFrom := from
		for from < until {
			h, err := record.ParseHeader(batches)
			if err != nil || h.Size() > len(batches) { // a response may end within a batch
				break
			}
			holes.add(h, from, until)
			from, batches = max(from, h.LastOffset()+1), batches[h.Size():]
		}
		if from == fetchedFrom { // no batch follows
			holes.End = until
			break
		}
	}
	return holes, nil
}

// add updates the holes with the header of the next batch, which was expected at the offset from.
func (holes *Holes) add(h record.Header, from, until int64) {
	if h.BaseOffset > from {
		holes.End = min(h.BaseOffset, until)
	}
	if h.Control() {
		return
	}
	if h.Count <= h.LastOffsetDelta && h.BaseOffset < until {
		holes.End = min(h.LastOffset()+1, until)
	}
	holes.LatestMs = max(holes.LatestMs, h.MaxTimestamp)
}
