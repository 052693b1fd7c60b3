package broker

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/replica"
)

// ListOffsets (key 2) returns the offset for a timestamp, or the log's start or end.
func init() {
	register(spec{
		key:       2,
		levels:    []levelRange{{level: 1, min: 1, max: 11}},
		readsTags: true,
		changes: []change{
			{1, "one offset with its timestamp"},
			{2, "isolation level; throttle time"},
			{4, "leader epochs (KIP-320)"},
			{6, "flexible"},
			{7, "the record with the largest timestamp (KIP-734)"},
			{8, "the earliest local offset (KIP-405)"},
			{9, "the latest tiered offset (KIP-1005)"},
			{10, "a timeout (KIP-1075)"},
			{11, "the earliest offset that is not tiered yet (KIP-1023)"},
		},
		deviations: []string{
			"A topic with `isolation.level=read_committed` ends at its last stable offset at either isolation level, as in Fetch. Tagged field 10000 lifts that.",
			"An offset that is only in the tier comes without its leader epoch (-1). A search there that takes more than 8 s gets REQUEST_TIMED_OUT, whatever the request's timeout, and a retry continues it. If the store has stalled, it gets KAFKA_STORAGE_ERROR.",
		},
	}, listOffsets)
}

// Sentinel timestamps.
const (
	timeLatest         = -1
	timeEarliest       = -2
	timeMax            = -3 // v7
	timeEarliestLocal  = -4 // v8
	timeLatestTiered   = -5 // v9
	timePendingUpload  = -6 // v11
	offsetUnknown      = -1
	timestampUndefined = -1
)

// tierTimeout bounds a request's wait for tiered partitions. Some clients give up after 10 s, and
// would lose the results of the other partitions.
const tierTimeout = 8 * time.Second

func listOffsets(ctx context.Context, c *call, req *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	resp.Topics = []kmsg.ListOffsetsResponseTopic{}
	twice := duplicatePartitions(req)
	asked := newAskedIsolation(req.IsolationLevel, &req.UnknownTags)
	var searches sync.WaitGroup
	for _, rt := range req.Topics {
		pt := kmsg.NewListOffsetsResponseTopic()
		pt.Topic = rt.Topic
		pt.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(rt.Partitions))
		t, unknown := c.authorizedTopic(acl.Describe, false, [16]byte{}, rt.Topic)
		isolation, _ := asked.of(t)
		for i, rp := range rt.Partitions {
			pp := &pt.Partitions[i]
			pp.Partition = rp.Partition
			pp.Offset = offsetUnknown
			pp.Timestamp = timestampUndefined
			pp.LeaderEpoch = noEpoch
			pp.OldStyleOffsets = []int64{}
			var p *replica.Partition
			var err error = unknown
			switch {
			case unknown == kerr.TopicAuthorizationFailed:
			case twice[topicPartition{rt.Topic, rp.Partition}]:
				err = kerr.InvalidRequest
			case !knownTime(rp.Timestamp, req.Version):
				err = kerr.UnsupportedVersion
			case unknown == nil && req.Version < 4:
				p, err = c.leader(t, rp.Partition, noEpoch)
			case unknown == nil:
				p, err = c.leader(t, rp.Partition, rp.CurrentLeaderEpoch)
			}
			switch {
			case p == nil || err != nil:
				pp.ErrorCode, _ = errorCode(err)
			case p.Tiered() && (rp.Timestamp >= 0 || rp.Timestamp == timeMax):
				searches.Go(func() { // side by side, since they wait for the store
					ctx, cancel := context.WithTimeout(ctx, tierTimeout)
					defer cancel()
					pp.ErrorCode, _ = errorCode(listOffset(ctx, isolation, p, rp.Timestamp, pp))
				})
			default:
				pp.ErrorCode, _ = errorCode(listOffset(ctx, isolation, p, rp.Timestamp, pp))
			}
		}
		resp.Topics = append(resp.Topics, pt)
	}
	c.uncharged(searches.Wait)
	return resp, nil
}

// knownTime reports whether ts is a real timestamp or a sentinel of this version.
func knownTime(ts int64, version int16) bool {
	switch {
	case ts == timeLatest, ts == timeEarliest, ts >= 0:
		return true
	case ts == timeMax:
		return version >= 7
	case ts == timeEarliestLocal:
		return version >= 8
	case ts == timeLatestTiered:
		return version >= 9
	}
	return ts == timePendingUpload && version >= 11
}

type topicPartition struct {
	topic     string
	partition int32
}

// duplicatePartitions returns the partitions that a request lists more than once. The
// client could not tell their results apart.
func duplicatePartitions(req *kmsg.ListOffsetsRequest) map[topicPartition]bool {
	twice := map[topicPartition]bool{}
	for _, rt := range req.Topics {
		for _, rp := range rt.Partitions {
			asked := topicPartition{rt.Topic, rp.Partition}
			_, again := twice[asked]
			twice[asked] = again
		}
	}
	return twice
}

func listOffset(ctx context.Context, isolation replica.Isolation, p *replica.Partition, ts int64, pp *kmsg.ListOffsetsResponseTopicPartition) (err error) {
	available := p.OffsetsAvailable() // before the lookup, which it vouches for
	switch {
	case ts >= 0:
		pp.Offset, pp.Timestamp, err = p.OffsetForTimestamp(ctx, ts, isolation)
	case ts == timeLatest && isolation == replica.ReadCommitted:
		pp.Offset = p.LastStable()
	case ts == timeLatest:
		pp.Offset = p.HighWatermark()
	case ts == timeEarliest:
		pp.Offset = p.LogStart()
	case ts == timeEarliestLocal:
		pp.Offset = p.LocalStart()
	case ts == timeMax:
		pp.Offset, pp.Timestamp, err = p.MaxTimestamp(ctx, isolation)
	default:
		s := p.TierStatus()
		if s == nil || ts == timeLatestTiered && s.Start == s.End {
			return nil
		}
		pp.Offset = s.End
		if ts == timeLatestTiered {
			pp.Offset--
		}
	}
	// A new leader must not show an end below the one that its predecessor showed (KIP-207).
	if err == nil && !available && (ts == timeLatest || pp.Offset < 0) {
		err = kerr.OffsetNotAvailable
	}
	if err != nil {
		pp.Offset, pp.Timestamp = offsetUnknown, timestampUndefined
		return err
	}
	if pp.Offset >= 0 {
		pp.LeaderEpoch = epochAt(p, pp.Offset)
	}
	if p.Tiered() && pp.Offset < p.LocalStart() { // a guess could look like a truncation after a fail-over
		pp.LeaderEpoch = noEpoch
	}
	return nil
}
