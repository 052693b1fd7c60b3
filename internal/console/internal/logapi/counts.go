package logapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

const (
	// maxUncounted is the most offsets of a topic that a count starts to read. Beyond it, the number of
	// offsets has to do.
	maxUncounted = 100_000
	// countBytes and countTime bound one request's reading. The next request continues it.
	countBytes = 8 << 20
	countTime  = 2 * time.Second
	// maxTallies bounds the partitions that are remembered. Beyond it, all counts start over.
	maxTallies = 1 << 16
)

// counter counts the committed records of topics. It is safe for concurrent use.
//
// Kafka's protocol gives only offsets, and transaction markers and aborted records take offsets too: a
// pipeline that commits one row at a time seems to have written twice as many. So counter reads the
// records, once, with the rights of the caller and only while somebody asks.
type counter struct {
	mu      sync.Mutex
	tallies map[partitionID]tally
}

type partitionID struct {
	topic     [16]byte
	partition int32
}

// tally says that the offsets [start, next) hold so many records.
type tally struct {
	start, next, records int64
	sizeBytes            int64 // of the partition; it falls when compaction removes records
}

// counting is a tally on its way to an offset.
type counting struct {
	tally
	id  partitionID
	end int64
}

// count returns the number of records of each topic that the caller can read, and that has been read to its end.
func (c *counter) count(ctx context.Context, cl *client.Client, v *logview.View, partitions []logview.Partition) map[string]*int64 {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	work := c.resume(ctx, cl, v, partitions)
	readOn(ctx, cl, work)
	c.remember(work)
	counts := map[string]*int64{}
	for tp, w := range work {
		counts[tp.Topic] = cmp.Or(counts[tp.Topic], new(int64))
		*counts[tp.Topic] += w.records
	}
	for tp, w := range work {
		if w.next < w.end {
			delete(counts, tp.Topic)
		}
	}
	return counts
}

// resume returns how far the partitions have been counted, for the topics that can be.
func (c *counter) resume(ctx context.Context, cl *client.Client, v *logview.View, partitions []logview.Partition) map[client.TopicPartition]*counting {
	var all []client.TopicPartition
	var topics []string
	for _, p := range partitions {
		all, topics = append(all, client.TopicPartition{Topic: p.Topic, Partition: p.Partition}), append(topics, p.Topic)
	}
	if len(all) == 0 {
		return nil
	}
	rights, _ := cl.TopicRights(ctx, slices.Compact(topics)...) // without them nothing is counted
	bounds := v.Bounds(ctx, all, logview.Target{}, client.ReadCommitted)
	work, uncounted := map[client.TopicPartition]*counting{}, map[string]int64{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, tp := range all {
		b, size := bounds[tp], *cmp.Or(partitions[i].SizeBytes, new(int64))
		w := &counting{id: partitionID{v.TopicID(tp.Topic), tp.Partition}, end: b.End}
		w.tally = c.tallies[w.id]
		if w.start != b.Start || w.next > b.End || size > 0 && size < w.sizeBytes || w.id.topic == [16]byte{} {
			w.tally = tally{start: b.Start, next: b.Start}
		}
		w.sizeBytes, work[tp] = max(w.sizeBytes, size), w
		uncounted[tp.Topic] += max(0, w.end-w.next)
		cold := partitions[i].Tier != nil && w.next < partitions[i].Tier.LocalStart // a count is not worth a download
		if b.Err != nil || cold || rights[tp.Topic].Allowed&client.ReadOperation == 0 {
			uncounted[tp.Topic] += maxUncounted + 1
		}
	}
	maps.DeleteFunc(work, func(tp client.TopicPartition, _ *counting) bool { return uncounted[tp.Topic] > maxUncounted })
	return work
}

func (c *counter) remember(work map[client.TopicPartition]*counting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tallies == nil || len(c.tallies) > maxTallies {
		c.tallies = map[partitionID]tally{}
	}
	for _, w := range work {
		if w.next > w.start {
			c.tallies[w.id] = w.tally
		}
	}
}

// readOn advances the tallies, until they are complete or a limit is reached.
func readOn(ctx context.Context, cl *client.Client, work map[client.TopicPartition]*counting) {
	f := cl.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, MaxBytes: countBytes / 2, BufferBytes: countBytes})
	defer f.Close()
	open := 0
	for tp, w := range work {
		if w.next < w.end {
			f.Open(tp, w.next)
			open++
		}
	}
	var records client.Records
	for bytes := 0; open > 0 && bytes < countBytes && ctx.Err() == nil; {
		cursor, got, err := f.Next(ctx)
		if cursor == nil {
			return
		}
		if err == nil {
			n := int64(0)
			for records.Reset(got); records.Next(); n++ {
				bytes += len(records.Key) + len(records.Value)
			}
			w := work[got.Partition]
			if records.Err() == nil {
				w.next, w.records = got.Next, w.records+n
				if w.next < w.end {
					continue
				}
			}
		}
		cursor.Close()
		open--
	}
}
