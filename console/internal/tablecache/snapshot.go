package tablecache

import (
	"context"
	"encoding/binary"
	"math"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

const (
	// These versions name topics, and have all that a reader needs.
	fetchVersion       = 11
	listOffsetsVersion = 4

	// The timestamps by which ListOffsets asks for a partition's bounds.
	latest   = -1
	earliest = -2

	// pollWait keeps a reader at the end from spinning. It is short, because its other partitions wait for that fetch.
	pollWait = 2 * time.Millisecond
)

// Snapshot is a table at one time. It never changes, and is safe for concurrent use.
type Snapshot struct {
	state State
	rows  map[int32][]*row // by partition; includes some that are replaced
}

// Answer responds in a broker's place to a request for the records or bounds of the snapshot's topic.
// It returns nil for any other request.
func (s *Snapshot) Answer(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		if len(req.Topics) == 1 && req.Topics[0].Topic == s.state.topic {
			return s.listOffsets(req.Topics[0].Partitions)
		}
	case *kmsg.FetchRequest:
		if len(req.Topics) == 1 && req.Topics[0].Topic == s.state.topic {
			return s.fetch(ctx, req.Topics[0], int(req.MaxBytes))
		}
	}
	return nil
}

func (s *Snapshot) bounds(partition int32) (start, end int64) {
	tp := client.TopicPartition{Topic: s.state.topic, Partition: partition}
	return s.state.starts[tp], s.state.ends[tp]
}

// listOffsets leaves a search by time to the log, whose offsets are those of the snapshot.
func (s *Snapshot) listOffsets(asked []kmsg.ListOffsetsRequestTopicPartition) kmsg.Response {
	topic := kmsg.ListOffsetsResponseTopic{Topic: s.state.topic}
	for _, a := range asked {
		p := kmsg.NewListOffsetsResponseTopicPartition()
		p.Partition = a.Partition
		switch a.Timestamp {
		case earliest:
			p.Offset, _ = s.bounds(a.Partition)
		case latest:
			_, p.Offset = s.bounds(a.Partition)
		default:
			return nil
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	return &kmsg.ListOffsetsResponse{Version: listOffsetsVersion, Topics: []kmsg.ListOffsetsResponseTopic{topic}}
}

func (s *Snapshot) fetch(ctx context.Context, asked kmsg.FetchRequestTopic, maxBytes int) kmsg.Response {
	topic := kmsg.FetchResponseTopic{Topic: s.state.topic}
	size := 0
	for _, a := range asked.Partitions {
		start, end := s.bounds(a.Partition)
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition = a.Partition
		p.LogStartOffset = start
		p.HighWatermark, p.LastStableOffset = end, end
		switch {
		case asked.TopicID != s.state.id || a.FetchOffset < start || a.FetchOffset > end:
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		case a.FetchOffset < end && size < maxBytes:
			p.RecordBatches = batch(s.rows[a.Partition], a.FetchOffset, end, min(int(a.PartitionMaxBytes), maxBytes-size))
			size += len(p.RecordBatches)
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	if size == 0 {
		_ = wait.For(ctx, pollWait)
	}
	return &kmsg.FetchResponse{Version: fetchVersion, Topics: []kmsg.FetchResponseTopic{topic}}
}

// batch encodes the rows from an offset that were not replaced before end, until it has passed maxBytes. Like a
// compacted batch it also spans the offsets without a record, so that its reader gets past them.
func batch(rows []*row, from, end int64, maxBytes int) []byte {
	h := record.Plain()
	until := min(end, from+math.MaxInt32)
	out := make([]byte, record.HeaderSize)
	var head []byte
	first := sort.Search(len(rows), func(i int) bool { return rows[i].offset >= from })
	for _, r := range rows[first:] {
		if r.offset >= until || h.Count > 0 && len(out) >= maxBytes {
			until = min(until, r.offset)
			break
		}
		if r.replacedAt.Load() < end {
			continue
		}
		head = append(head[:0], 0) // attributes
		head = binary.AppendVarint(head, r.timestampMs)
		head = binary.AppendVarint(head, r.offset-from)
		out = binary.AppendVarint(out, int64(len(head)+len(r.encoded)))
		out = append(append(out, head...), r.encoded...)
		h.MaxTimestamp = max(h.MaxTimestamp, r.timestampMs)
		h.Count++
	}
	h.Magic = record.Magic
	h.BaseOffset = from
	h.LastOffsetDelta = int32(until - 1 - from)
	h.Length = int32(len(out) - h.Size()) // which so far is only what Length leaves out
	h.Put(out)
	h.CRC = record.Checksum(out)
	h.Put(out)
	return out
}
