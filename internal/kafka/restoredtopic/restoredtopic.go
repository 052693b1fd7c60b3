// Package restoredtopic recognizes a deleted topic that an import has brought back from a backup. It has the old
// records at their offsets up to some end, and from there on new records at offsets that the old topic may have used too.
// The package changes nothing.
//
//	ends, err := restoredtopic.Ends(ctx, c, topic)
//	valid := restoredtopic.From(topic, oldID) && oldOffset <= ends[partition]
package restoredtopic

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
)

// Is reports whether a topic, which may be nil, was restored.
func Is(t *client.Topic) bool {
	return t != nil && len(t.Partitions) > 0 && t.Partitions[0].LeaderEpoch >= clusterapi.ReturnedEpoch
}

// From reports whether a topic was restored from a backup of the one with a hexadecimal ID.
func From(t *client.Topic, id string) bool {
	source, _ := hex.DecodeString(id)
	return Is(t) && len(source) == len(t.ID) && t.ID == clusterapi.SuccessorID([16]byte(source), t.ID)
}

// Related reports whether two hexadecimal IDs are equal, or stem from one topic through imports.
func Related(a, b string) bool {
	const kept = 2 * clusterapi.KeptIDBytes
	return a[:min(len(a), kept)] == b[:min(len(b), kept)]
}

// Ends returns, by partition, where the restored records end, or the log start if that is higher. It is empty for a
// topic that was not restored, and lacks the partitions that were added since. It makes one attempt.
func Ends(ctx context.Context, c *client.Client, t *client.Topic) (map[int32]int64, error) {
	ends := map[int32]int64{}
	for i, p := range t.Partitions {
		if p.LeaderEpoch < clusterapi.ReturnedEpoch {
			break
		}
		tp := client.TopicPartition{Topic: t.Name, Partition: int32(i)}
		end, err := endOf(ctx, c, t, tp)
		if kerr.IsRetriable(err) {
			err = fmt.Errorf("%w (%w)", err, client.ErrRetriable)
		}
		if err != nil {
			return nil, fmt.Errorf("find the end of the restored records of %s: %w", tp, err)
		}
		ends[tp.Partition] = end
	}
	return ends, nil
}

func endOf(ctx context.Context, c *client.Client, t *client.Topic, tp client.TopicPartition) (int64, error) {
	const before = clusterapi.ReturnedEpoch - 1
	epoch, end, err := logrange.EpochEnd(ctx, c.Cluster(), t, tp.Partition, before)
	if err == nil && epoch == before { // the leader's disk has no restored record, but the tier may
		return search(ctx, c, t, tp, end)
	}
	return end, err
}

// search finds the end by the leader epochs of the batches below high.
func search(ctx context.Context, c *client.Client, t *client.Topic, tp client.TopicPartition, high int64) (int64, error) {
	starts, err := c.ListOffsets(ctx, client.Earliest, tp)
	if err != nil {
		return 0, err
	}
	for low := starts[tp]; low < high; {
		middle := low + (high-low)/2
		batches, err := logrange.FetchBatches(ctx, c, t, tp.Partition, middle, 1)
		if err != nil {
			return 0, err
		}
		switch h, err := record.ParseHeader(batches); {
		case err != nil: // the leader still waits for the tier
			return 0, kerr.OffsetNotAvailable
		case h.LeaderEpoch < clusterapi.ReturnedEpoch:
			low = max(middle, h.LastOffset()) + 1
		default:
			high = min(middle, h.BaseOffset)
		}
	}
	return high, nil
}
