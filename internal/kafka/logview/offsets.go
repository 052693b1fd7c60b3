package logview

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// The special timestamps of ListOffsets.
const (
	latest   = -1
	earliest = -2
)

var (
	errDeleted  = errors.New("the topic or partition no longer exists")
	errNoLeader = errors.New("the partition has no leader")
)

// Target is a place in every partition. The zero value is the start.
type Target struct {
	kind  targetKind
	value int64 // an offset, or milliseconds since 1970
}

type targetKind uint8

const (
	toOffset targetKind = iota
	toEnd
	toTime
)

// ParseTarget parses start, end, an offset, or what ParseTime does, in UTC. Unix time needs its @.
func ParseTarget(s string, now time.Time) (Target, error) {
	switch s {
	case "start":
		return Target{}, nil
	case "end":
		return Target{kind: toEnd}, nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n >= 0 {
		return Target{toOffset, n}, nil
	}
	if t, ok := ParseTime(s, now, time.UTC); ok {
		return Target{toTime, max(t.UnixMilli(), 0)}, nil
	}
	return Target{}, errors.New("use start, end, an offset, a time like 2026-01-31T12:00:00Z or @1769860800, or a duration ago like -2h")
}

// Time returns the time of the target in UTC, or zero if it is no time.
func (t Target) Time() time.Time {
	if t.kind != toTime {
		return time.Time{}
	}
	return time.UnixMilli(t.value).UTC()
}

// Bounds holds the offsets of a partition, or the reason why they are unknown.
type Bounds struct {
	Start  int64
	Target int64 // clamped to [Start, End]
	End    int64 // the high watermark, or the last stable offset under client.ReadCommitted
	Err    error
}

func (b Bounds) clamp(offset int64) int64 { return min(max(offset, b.Start), b.End) }

// Bounds looks up the start, the end and a target in each partition.
func (v *View) Bounds(ctx context.Context, partitions []client.TopicPartition, to Target, level client.Isolation) map[client.TopicPartition]Bounds {
	starts := v.listOffsets(ctx, partitions, earliest, level)
	ends := v.listOffsets(ctx, partitions, latest, level)
	var timed map[client.TopicPartition]listedOffset
	if to.kind == toTime {
		timed = v.findTime(ctx, partitions, to.value, level)
	}
	all := make(map[client.TopicPartition]Bounds, len(partitions))
	for _, tp := range partitions {
		b := Bounds{Start: starts[tp].offset, Target: to.value, End: ends[tp].offset, Err: cmp.Or(starts[tp].err, ends[tp].err, timed[tp].err)}
		switch {
		case to.kind == toEnd, timed[tp].offset < 0: // all records are older
			b.Target = b.End
		case to.kind == toTime:
			b.Target = timed[tp].offset
		}
		b.Target = b.clamp(b.Target)
		all[tp] = b
	}
	return all
}

type listedOffset struct {
	offset int64
	err    error
}

// findTime looks up the first record at or after a time. A leader's answer can be a transaction marker long
// before it, so the client reads on in the partitions whose leaders have answered, if the user may read.
func (v *View) findTime(ctx context.Context, partitions []client.TopicPartition, ms int64, level client.Isolation) map[client.TopicPartition]listedOffset {
	timed := v.listOffsets(ctx, partitions, ms, level)
	answered := slices.DeleteFunc(slices.Clone(partitions), func(tp client.TopicPartition) bool {
		searching := timed[tp].err == kerr.RequestTimedOut // in a slow tier; the client asks until that is done
		return !searching && (timed[tp].err != nil || timed[tp].offset < 0)
	})
	found, err := client.New(client.FailUnreadable(v.cluster), client.Options{}).FindTime(ctx, ms, answered...)
	if refused, ok := errors.AsType[*client.BrokerError](err); ok && refused.Code == kerr.TopicAuthorizationFailed.Code {
		return timed
	}
	for _, tp := range answered {
		timed[tp] = listedOffset{found[tp], err}
	}
	return timed
}

// listOffsets sends one request to each leader. The partitions of a topic must be adjacent.
func (v *View) listOffsets(ctx context.Context, partitions []client.TopicPartition, timestamp int64, level client.Isolation) map[client.TopicPartition]listedOffset {
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, tp := range partitions {
		leader, err := v.leader(tp)
		if err != nil {
			continue
		}
		req := requests[leader]
		if req == nil {
			req = kmsg.NewPtrListOffsetsRequest()
			level.Apply(&req.IsolationLevel, &req.UnknownTags)
			requests[leader] = req
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		t, p := &req.Topics[len(req.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = tp.Partition, timestamp
		t.Partitions = append(t.Partitions, p)
	}
	found := make(map[client.TopicPartition]listedOffset, len(partitions))
	for _, resp := range askNodes[*kmsg.ListOffsetsResponse](ctx, v, requests) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err := kerr.ErrorForCode(p.ErrorCode)
				if err == kerr.KafkaStorageError {
					err = explain(err, "%v: see millrace cluster info", client.ErrUnreadable)
				}
				found[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = listedOffset{p.Offset, err}
			}
		}
	}
	for _, tp := range partitions {
		if o, ok := found[tp]; !ok {
			leader, err := v.leader(tp)
			found[tp] = listedOffset{err: cmp.Or(err, v.silent[leader], errDeleted)}
		} else if o.err != nil && (o.err != kerr.RequestTimedOut || timestamp < 0) {
			v.note("the offsets of some partitions are missing (%v)", o.err)
		}
	}
	return found
}

func (v *View) leader(tp client.TopicPartition) (int32, error) {
	t := v.topics[tp.Topic]
	if t == nil || tp.Partition < 0 || int(tp.Partition) >= len(t.Partitions) {
		return -1, errDeleted
	}
	if leader := t.Partitions[tp.Partition].Leader; leader >= 0 {
		return leader, nil
	}
	v.note("some partitions have no leader, so their offsets are missing")
	return -1, errNoLeader
}
