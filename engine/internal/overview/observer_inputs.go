package overview

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// recordWindow is how many offsets at the end of the splits topic are searched first for the last epoch.
	recordWindow = 8 * committed.MaxDeltas
	// recordEvery is how often the last epoch is read again although the group shows no later one, or it may not be read.
	recordEvery = 30 * time.Second
)

// lastRecord follows the last epoch in the splits topic, which has the totals, and copies of the group's offsets.
// Kafka lets the offset of a quiet partition expire, although its pipeline runs.
type lastRecord struct {
	committed.Record
	tail   tail
	readAt time.Time
	denied bool
}

// catchUp reads the last record, unless it has that of the given epoch.
func (r *lastRecord) catchUp(ctx context.Context, c *client.Client, name string, epoch uint64) error {
	topic, err := c.DescribeTopic(ctx, name)
	if err == nil && (r.Epoch >= epoch || r.denied) && time.Since(r.readAt) < recordEvery && r.tail.topic != nil && r.tail.topic.ID == topic.ID {
		return nil
	}
	r.Record = committed.Record{}
	if err == nil {
		if err = r.tail.catchUp(ctx, c, topic, 1); err == nil {
			err = r.tail.decodeEpoch(&r.Record)
		}
	}
	if r.denied = errors.Is(err, client.ErrNotAuthorized); err != nil && !r.denied && !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	r.readAt = time.Now()
	return nil
}

// readOffsets reads the group's committed offsets of the input partitions, and the epoch of a pipeline of one shard.
func (o *Observer) readOffsets(ctx context.Context, c *client.Client, f *facts) error {
	offsets, err := c.FetchOffsets(ctx, o.name, false)
	if err != nil {
		return err
	}
	f.inputs = map[client.TopicPartition]input{}
	for tp, at := range offsets {
		epoch, watermark, _ := offsetmeta.Parse(at.Metadata)
		switch tp.Topic {
		case o.name + topicname.SplitsSuffix:
			f.shards[0].epoch = epoch
		case o.name + topicname.ShardsSuffix:
		default:
			f.inputs[tp] = input{offset: at.Offset, watermark: watermark}
		}
	}
	return nil
}

// readEnds adds to f.inputs the partitions whose group offsets have expired, and then reads which offsets of all
// inputs wait.
func (o *Observer) readEnds(ctx context.Context, c *client.Client, f *facts) error {
	for _, r := range append(o.records, o.last.Record) {
		for name, offset := range r.Offsets {
			slash := strings.LastIndexByte(name, '/')
			partition, _ := strconv.ParseInt(name[slash+1:], 10, 32)
			tp := client.TopicPartition{Topic: name[:max(slash, 0)], Partition: int32(partition)}
			if _, known := f.inputs[tp]; known {
				continue
			}
			watermark, has := r.Watermarks[name]
			if !has {
				watermark = columnar.MinTime
			}
			f.inputs[tp] = input{offset: offset, watermark: watermark}
		}
	}
	if len(f.inputs) == 0 {
		return nil
	}
	partitions := slices.Collect(maps.Keys(f.inputs))
	ends, err := c.ListOffsets(ctx, client.HighWatermark, partitions...) // the records behind an open transaction wait too
	var starts logrange.Offsets
	if err == nil {
		behind := slices.DeleteFunc(partitions, func(tp client.TopicPartition) bool { return ends[tp] <= f.inputs[tp].offset })
		starts, err = c.ListOffsets(ctx, client.Earliest, behind...)
	}
	if errors.Is(err, client.ErrUnknownTopic) || errors.Is(err, client.ErrNotAuthorized) { // a missing topic may be why the pipeline has failed
		f.inputs = nil
		return nil
	}
	for tp, in := range f.inputs {
		in.from, in.end = max(in.offset, starts[tp]), ends[tp]
		f.inputs[tp] = in
	}
	return err
}
