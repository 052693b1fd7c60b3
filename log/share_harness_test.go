package log

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
)

// sharer is a member of the share group g that sends its own requests.
type sharer struct {
	send  func(kmsg.Request) kmsg.Response
	id    string
	topic [16]byte
	epoch int32
	last  *kmsg.ShareFetchResponse
}

type (
	shareAck    = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	shareOption = func(*kmsg.ShareFetchRequest)
)

func ackOf(first, last int64, types ...int8) shareAck {
	return shareAck{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

func withAcks(acks ...shareAck) shareOption {
	return func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].AcknowledgementBatches = acks }
}

func exactRecords(r *kmsg.ShareFetchRequest) { r.ShareAcquireMode = 1 }
func longPoll(r *kmsg.ShareFetchRequest)     { r.MaxWaitMillis = 60_000 }
func renewing(r *kmsg.ShareFetchRequest)     { r.IsRenewAck, r.MaxBytes = true, 0 }
func oneBatch(r *kmsg.ShareFetchRequest)     { r.MaxBytes = 1 }

func (s *sharer) request(records int32, options ...shareOption) *kmsg.ShareFetchRequest {
	req := &kmsg.ShareFetchRequest{
		GroupID: new("g"), MemberID: &s.id, ShareSessionEpoch: s.epoch, MaxBytes: 50 << 20, MaxRecords: records,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topic, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
	s.epoch++
	for _, o := range options {
		o(req)
	}
	return req
}

// fetch returns the errors, and the acquired ranges as FIRST-LASTxDELIVERIES.
func (s *sharer) fetch(records int32, options ...shareOption) string {
	s.last = s.send(s.request(records, options...)).(*kmsg.ShareFetchResponse)
	words := errorNames(s.last.ErrorCode)
	for _, t := range s.last.Topics {
		for _, p := range t.Partitions {
			words = append(words, errorNames(p.AcknowledgeErrorCode, p.ErrorCode)...)
			for _, r := range p.AcquiredRecords {
				words = append(words, fmt.Sprintf("%d-%dx%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
			}
		}
	}
	return strings.Join(words, " ")
}

// batches returns the base offsets of the batches in the last response.
func (s *sharer) batches() (offsets []int64) {
	for rest := s.last.Topics[0].Partitions[0].Records; len(rest) > 0; {
		h, _ := record.ParseHeader(rest)
		offsets, rest = append(offsets, h.BaseOffset), rest[h.Size():]
	}
	return offsets
}

// ack returns the error of a ShareAcknowledge, or "".
func (s *sharer) ack(acks ...shareAck) string {
	p := make([]kmsg.ShareAcknowledgeRequestTopicPartition, 1)
	for _, a := range acks {
		p[0].AcknowledgementBatches = append(p[0].AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(a))
	}
	resp := s.send(&kmsg.ShareAcknowledgeRequest{
		GroupID: new("g"), MemberID: &s.id, ShareSessionEpoch: s.epoch, Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: p}},
	}).(*kmsg.ShareAcknowledgeResponse)
	if s.epoch++; resp.ErrorCode == 0 {
		resp.ErrorCode = resp.Topics[0].Partitions[0].ErrorCode
	}
	return strings.Join(errorNames(resp.ErrorCode), "")
}

func errorNames(codes ...int16) (names []string) {
	for _, code := range codes {
		if code != 0 {
			names = append(names, kerr.TypedErrorForCode(code).Message)
		}
	}
	return names
}

// subscribeShares makes the group g know a topic, and leaves it empty.
func subscribeShares(t testing.TB, s *Session, topic string) {
	t.Helper()
	awaitCoordinator(t, s, "g")
	for _, epoch := range []int32{0, -1} {
		req := kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{topic}}
		if resp, err := req.RequestWith(t.Context(), s); err != nil || resp.ErrorCode != 0 {
			t.Fatal(resp, err)
		}
	}
}

// onShareNode runs a test in virtual time, with two members that read the topic a from its start.
func onShareNode(t *testing.T, topicConfigs string, test func(n *tierNode, a, b *sharer)) {
	onTierNode(t, topicConfigs, func(n *tierNode) {
		n.configureShares("share.auto.offset.reset", "earliest")
		subscribeShares(n.t, n.Session(SessionOptions{}), "a")
		test(n, n.sharer("a"), n.sharer("b"))
	})
}

func (n *tierNode) configureShares(configs ...string) {
	configureShares(n.t, n.Session(SessionOptions{}), configs...)
}

func (n *tierNode) sharer(id string) *sharer {
	return &sharer{id: id, topic: n.leader().TopicID(), send: func(req kmsg.Request) kmsg.Response { return n.request(2, req) }}
}

// writeBatches appends batches with these numbers of records.
func (n *tierNode) writeBatches(sizes ...int) {
	for _, size := range sizes {
		n.append(sizedBatch(size, 100))
	}
}

func sizedBatch(records, valueBytes int) []byte {
	var b record.Builder
	for range records {
		b.Append(time.Now().UnixMilli(), nil, make([]byte, valueBytes), nil)
	}
	return b.Finish(record.Plain())
}

// dialSharer returns a member with a connection of its own.
func dialSharer(t testing.TB, addr, id string, topic [16]byte) (*sharer, *wire) {
	w := dial(t, addr)
	return &sharer{id: id, topic: topic, send: func(req kmsg.Request) kmsg.Response { return ask[kmsg.Response](w, 2, req) }}, w
}
