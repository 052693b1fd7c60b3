package broker

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/wire"
)

// Fetch (key 1) returns whole record batches as stored, waiting for MinBytes of them.
func init() {
	register(spec{
		key:       wire.KeyFetch,
		levels:    []levelRange{{level: 1, min: 4, max: 18}},
		readsTags: true,
		changes: []change{
			{4, "isolation level, last stable offset, aborted transactions; a total maximum"},
			{5, "log start offset"},
			{7, "fetch sessions (KIP-227)"},
			{9, "the client's current leader epoch (KIP-320)"},
			{10, "zstd"},
			{11, "the client's rack (KIP-392)"},
			{12, "flexible; where the client's log diverges from ours (KIP-595)"},
			{13, "topic ids instead of names"},
			{14, "offsets moved to tiered storage, an error that only Kafka's followers get"},
			{15, "replica id and epoch as a tagged field (KIP-903)"},
			{16, "the new leader in the response, if it has moved (KIP-951)"},
			{17, "a follower's directory id"},
			{18, "a follower's high watermark (KIP-1166)"},
		},
		deviations: []string{
			"There are at most 1000 fetch sessions (KIP-227), with 100 000 partitions together. A session unused for two minutes can be evicted; otherwise a new client gets session id 0 and sends full requests.",
			"One answer has at most 16 MiB of records (one batch larger than that is sent), and a long poll lasts a minute at most.",
			"A consumer that names its rack is always pointed to an in-sync replica there; Kafka needs `replica.selector.class`. A follower serves only such consumers, and only while it is in sync. When it leaves the ISR the leader epoch rises, so that they return to the leader.",
			"A topic with `isolation.level=read_committed` is served up to its last stable offset at either isolation level, without its aborted batches. At `read_uncommitted`, that offset is also the high watermark.",
			"The empty batches that compaction and imports leave are left out. If a response would have no batch although the node has read some, one stands in for the last: an abort marker on a topic with `isolation.level=read_committed`, and otherwise the empty batch.",
			"With tagged field 10000, a client gets the batches as they are stored, at its own isolation level.",
			"Fetches in a follower's name are refused with CLUSTER_AUTHORIZATION_FAILED.",
			"A node that is cut off from the controller and from an in-sync replica serves its committed records. At their end, half of its responses are NOT_LEADER_OR_FOLLOWER, so that consumers look for a new leader.",
		},
	}, fetch)
}

// Limits of a Fetch, whatever the client asks for. A single larger batch is still sent.
const (
	maxFetchBytes = 16 << 20
	maxFetchWait  = time.Minute
)

func fetch(ctx context.Context, c *call, req *kmsg.FetchRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	resp.Topics = []kmsg.FetchResponseTopic{}
	session, err := c.fetchSessions.begin(c, req)
	if err != nil {
		resp.ErrorCode = err.Code
		return resp, nil
	}
	defer func() { c.fetchSessions.abandon(session) }()
	if !c.InProcess {
		c.buffers = new(fetchBuffers)
	}
	f := newFetchState(c, req, resp)
	if err := f.collect(ctx); err != nil {
		return nil, err
	}
	f.finishHidden()
	f.redirectIdle()
	f.finish()
	c.fetchSessions.finish(session, c.Caller.Principal, req, resp)
	session = nil
	return resp, nil
}

// fetchState is a Fetch in progress.
type fetchState struct {
	c           *call
	req         *kmsg.FetchRequest
	resp        *kmsg.FetchResponse
	asked       askedIsolation
	parts       []fetchPart
	bytes       int  // record bytes collected
	available   int  // unused bytes of the memory reserved for records
	spare       int  // unused PartitionMaxBytes of full partitions
	hiddenBytes int  // of the reads that were hidden entirely
	complete    bool // respond without waiting for MinBytes
}

// fetchPart is one partition of a Fetch.
type fetchPart struct {
	req          *kmsg.FetchRequestTopicPartition
	resp         *kmsg.FetchResponseTopicPartition
	topic        *meta.Topic
	isolation    replica.Isolation
	hidesAborted bool            // the broker filters, and not the client
	hidden       *record.Header  // the last batch of the last read that was hidden entirely
	source       *replica.View   // nil if there is nothing to read
	follower     bool            // source is not the leader
	next         int64           // the next offset to read
	unread       *storage.Stored // the records, if resp has only their head
	loading      context.Context // if not nil, it ends when the tier has the next records ready
	full         bool            // the next batch does not fit
}

func newFetchState(c *call, req *kmsg.FetchRequest, resp *kmsg.FetchResponse) *fetchState {
	f := &fetchState{c: c, req: req, resp: resp, asked: newAskedIsolation(req.IsolationLevel, &req.UnknownTags)}
	follower := req.Version < 15 && req.ReplicaID >= 0 || req.Version >= 15 && req.ReplicaState.ID >= 0
	resp.Topics = make([]kmsg.FetchResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, pt := &req.Topics[i], &resp.Topics[i]
		*pt = kmsg.NewFetchResponseTopic()
		pt.Topic, pt.TopicID = rt.Topic, rt.TopicID
		pt.Partitions = make([]kmsg.FetchResponseTopicPartition, len(rt.Partitions))
		t, unknown := c.authorizedTopic(acl.Read, req.Version >= 13, rt.TopicID, rt.Topic)
		isolation, hidesAborted := f.asked.of(t)
		for j := range rt.Partitions {
			part := fetchPart{req: &rt.Partitions[j], resp: &pt.Partitions[j], topic: t, isolation: isolation, hidesAborted: hidesAborted}
			*part.resp = newFetchResponsePartition(part.req.Partition)
			part.next = part.req.FetchOffset
			switch {
			case follower:
				f.fail(&part, kerr.ClusterAuthorizationFailed)
			case unknown != nil:
				f.fail(&part, unknown)
			default:
				f.open(&part)
			}
			f.parts = append(f.parts, part)
		}
	}
	return f
}

func newFetchResponsePartition(index int32) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition = index
	p.HighWatermark = -1
	p.LastStableOffset = -1
	p.LogStartOffset = -1
	p.PreferredReadReplica = -1
	p.RecordBatches = []byte{} // librdkafka cannot read null
	return p
}

// open looks up the local replica and checks whether the client's log has diverged.
func (f *fetchState) open(part *fetchPart) {
	epoch := int32(noEpoch)
	if f.req.Version >= 9 {
		epoch = part.req.CurrentLeaderEpoch
	}
	if f.openFollower(part, epoch) {
		return
	}
	p, err := f.c.leader(part.topic, part.req.Partition, epoch)
	if err != nil {
		f.fail(part, err)
		return
	}
	part.source = p.View
	if last := part.req.LastFetchedEpoch; f.req.Version >= 12 && last >= 0 {
		found, end := p.OffsetForEpoch(last)
		switch {
		case found < 0 || end < 0:
			f.fail(part, kerr.OffsetOutOfRange)
			return
		case p.Diverged(last, part.next):
			if !f.judgesRange(part) {
				f.fail(part, kerr.NotLeaderForPartition)
				return
			}
			part.resp.DivergingEpoch.Epoch, part.resp.DivergingEpoch.EndOffset = found, end
			f.skip(part)
			return
		}
	}
	if node := nearestReplica(f.c, p, f.req.Rack, part.next); node >= 0 {
		part.resp.PreferredReadReplica = node
		f.skip(part)
	}
}

// skip answers for a partition at once, with its offsets and no records.
func (f *fetchState) skip(part *fetchPart) {
	v := part.source
	part.resp.LastStableOffset = v.LastStable()
	part.resp.HighWatermark = v.HighWatermark()
	part.resp.LogStartOffset = v.LogStart()
	part.source, f.complete = nil, true
}

// fail sets a partition's error, which ends the long poll.
func (f *fetchState) fail(part *fetchPart, err error) {
	if errors.Is(err, kerr.OffsetOutOfRange) && !f.judgesRange(part) {
		err = kerr.NotLeaderForPartition
	}
	r := part.resp
	f.bytes -= len(r.RecordBatches)
	*r = newFetchResponsePartition(r.Partition)
	r.ErrorCode, _ = errorCode(err)
	if part.follower && r.ErrorCode == kerr.OffsetOutOfRange.Code { // the consumer's next step depends on the side
		r.HighWatermark, r.LogStartOffset = part.source.HighWatermark(), part.source.LogStart()
	}
	part.source, part.unread = nil, nil
	f.complete = true
}

// judgesRange reports whether this node may call an offset out of range, upon which a
// consumer gives up its position. A deposed leader lacks the end of the log.
func (f *fetchState) judgesRange(part *fetchPart) bool {
	if part.next < part.source.LogStart() {
		return true
	}
	current := refreshForUnknown(f.c) || f.c.opts.View.CutOff()
	p := f.c.image().Partition(part.topic.ID, part.req.Partition)
	return current && p != nil && slices.Contains(p.ISR, f.c.opts.NodeID) && p.LeaderEpoch == part.source.LeaderEpoch() && !f.c.opts.View.InDoubt(p)
}

// finish counts the fetched records and adds leader hints.
func (f *fetchState) finish() {
	for _, part := range f.parts {
		if part.topic != nil {
			f.c.countFetched(part.topic, part.resp.RecordBatches, part.unread)
		}
	}
	if f.req.Version < 16 {
		return
	}
	var hints leaderHints
	for _, part := range f.parts {
		if p := hints.add(f.c, part.topic, part.req.Partition, part.resp.ErrorCode); p != nil {
			part.resp.CurrentLeader.LeaderID, part.resp.CurrentLeader.LeaderEpoch = p.Leader, p.LeaderEpoch
		}
	}
	for _, b := range hints {
		f.resp.Brokers = append(f.resp.Brokers, kmsg.FetchResponseBroker(b))
	}
}

// redirectIdle sends consumers away from partitions in doubt once they have read all that is
// here: an empty response would keep them waiting while the log goes on elsewhere. Every other
// response on average stays as it is, so that the readers of a last survivor see the log's end.
func (f *fetchState) redirectIdle() {
	if !f.c.opts.View.CutOff() || rand.IntN(2) == 0 {
		return
	}
	for i := range f.parts {
		if part := &f.parts[i]; part.source != nil && len(part.resp.RecordBatches) == 0 && f.c.inDoubt(part.topic, part.req.Partition) {
			f.fail(part, errInDoubt)
		}
	}
}
