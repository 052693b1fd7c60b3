package overview

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

const (
	// shardsWindow is how many offsets at the end of a partition of the shards topic are enough to read:
	// several seconds of the shortest epochs, and so at least one report.
	shardsWindow = 512
	bufferBytes  = 8 << 20
)

// tail keeps the last committed record of some keys, in each partition of a compacted topic.
type tail struct {
	keys []string
	// window, if not 0, is how many offsets at the end of a partition are read first. The earlier records are read only
	// if that window lacks keys[0].
	window int64

	topic   *client.Topic
	next    map[int32]int64
	records map[slot]record
}

type slot struct {
	partition int32
	key       string
}

type record struct {
	value  []byte // nil if there is none
	at     time.Time
	offset int64
}

func (t *tail) last(partition int, key string) record { return t.records[slot{int32(partition), key}] }

// catchUp reads the first partitions of a topic up to their last stable offsets, so it never waits for a
// worker's open transaction.
func (t *tail) catchUp(ctx context.Context, c *client.Client, topic *client.Topic, partitions int) error {
	if t.topic == nil || t.topic.ID != topic.ID {
		t.topic = topic
		t.next = map[int32]int64{}
		t.records = map[slot]record{}
	}
	all := logrange.Partitions(topic.Name, partitions)
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, all...)
	if err != nil {
		return err
	}
	near := map[client.TopicPartition]int64{}
	for tp := range starts {
		starts[tp] = max(starts[tp], t.next[tp.Partition])
		if t.window > 0 && starts[tp] < ends[tp]-t.window {
			near[tp] = ends[tp] - t.window
		}
	}
	if err := t.read(ctx, c, near, ends); err != nil {
		return err
	}
	for tp, from := range near {
		if t.last(int(tp.Partition), t.keys[0]).offset >= from {
			delete(starts, tp)
		}
	}
	if err := t.read(ctx, c, starts, ends); err != nil {
		return err
	}
	for tp, end := range ends {
		t.next[tp.Partition] = end
	}
	return nil
}

func (t *tail) read(ctx context.Context, c *client.Client, from, to map[client.TopicPartition]int64) error {
	return scan(ctx, c, from, to, func(tp client.TopicPartition, r *client.Records) error {
		if i := slices.Index(t.keys, string(r.Key)); i >= 0 {
			t.records[slot{tp.Partition, t.keys[i]}] = record{bytes.Clone(r.Value), time.UnixMilli(r.Timestamp), r.Offset}
		}
		return nil
	})
}

// scan visits the committed records of each partition from its offset in from, up to at least its offset in to.
func scan(ctx context.Context, c *client.Client, from, to map[client.TopicPartition]int64, visit func(client.TopicPartition, *client.Records) error) error {
	o := client.FetcherOptions{Isolation: client.ReadCommitted, MaxBytes: bufferBytes / 2, BufferBytes: bufferBytes}
	return logrange.Reader{Client: c, Options: o, End: logrange.MayPassEnd}.Read(ctx, from, to, visit)
}
