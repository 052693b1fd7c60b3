package log

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/share"
)

func TestShareFetchLimits(t *testing.T) {
	for _, configs := range []string{"", "remote.storage.enable=true local.retention.ms=1000"} {
		onShareNode(t, configs, func(n *tierNode, a, b *sharer) {
			n.configureShares("share.partition.max.record.locks", "100")
			if n.writeBatches(10, 10, 10, 10, 10, 200); configs != "" {
				n.evict()
			}
			n.equal("a soft limit", a.fetch(3, longPoll), "0-9x1")
			n.equal("an exact limit", b.fetch(3, exactRecords, longPoll), "10-12x1")
			n.equal("its batches", b.batches(), "[10]")
			n.equal("across batches", a.fetch(8, longPoll), "13-29x1")
			n.equal("what fits", a.fetch(500, oneBatch, longPoll), "30-39x1")
			n.equal("old and new", a.fetch(2, longPoll, withAcks(ackOf(4, 4, share.Release))), "4-4x2 40-49x1")
			n.equal("their batches", a.batches(), "[0 40]")
			n.equal("the lock limit", a.fetch(500, longPoll), "50-99x1")
			n.equal("a poll that its own locks block ends before they expire", a.fetch(500, longPoll), "")
			n.equal("past slow records", a.fetch(500, longPoll, withAcks(ackOf(20, 99, share.Accept))), "100-179x1")
		})
	}
}

func TestShareAcknowledgements(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, b *sharer) {
		n.writeBatches(5, 5)
		n.equal("deliveries", a.fetch(1)+" "+b.fetch(1), "0-4x1 5-9x1")
		for _, bad := range []shareAck{
			ackOf(0, 1, 1), ackOf(3, 2, 1), ackOf(1, 2), ackOf(1, 3, 1, 1), ackOf(1, 1, 5), ackOf(1, 1, -1),
			ackOf(1, 1, share.Renew), ackOf(-2, -1, 1), ackOf(10, math.MaxInt64, 1),
		} {
			n.equal(fmt.Sprint(bad), a.ack(ackOf(0, 0, share.Accept), bad), "INVALID_REQUEST")
		}
		n.equal("another's record", a.ack(ackOf(0, 0, share.Accept), ackOf(4, 5, share.Accept)), "INVALID_RECORD_STATE")
		n.equal("a type each", a.ack(ackOf(0, 3, share.Accept, share.Release, share.Reject, share.Gap)), "")
		n.equal("twice", a.ack(ackOf(0, 0, share.Accept)), "INVALID_RECORD_STATE")

		time.Sleep(20 * time.Second)
		renew := withAcks(ackOf(4, 4, share.Renew))
		n.equal("renewing", a.fetch(0, renewing, renew), "")
		n.equal("the released record", a.fetch(9), "1-1x2")
		n.equal("expired locks", a.fetch(9, longPoll), "5-9x2")
		n.equal("too late", b.ack(ackOf(5, 9, share.Accept)), "INVALID_RECORD_STATE")
		n.configureShares("share.renew.acknowledge.enable", "false")
		n.equal("renewing is off", a.fetch(0, renewing, renew), "INVALID_RECORD_STATE")
		time.Sleep(15 * time.Second)
		n.equal("the second and the renewed lock", a.ack(ackOf(1, 1, share.Accept), ackOf(4, 6, share.Accept)), "")
		n.equal("renewing with limits", a.fetch(1, renewing, renew), "INVALID_REQUEST")

		n.restart()
		n.equal("the old session", a.fetch(9), "SHARE_SESSION_NOT_FOUND")
		n.equal("after a restart", n.sharer("a").fetch(9, longPoll), "7-9x2")
	})
}

func TestShareSessionEpochs(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, b *sharer) {
		n.writeBatches(5)
		n.equal("no member id", n.sharer("").fetch(1), "INVALID_REQUEST")
		n.equal("an unknown group", n.sharer("a").fetch(1, func(r *kmsg.ShareFetchRequest) { r.GroupID = new("h") }), "UNKNOWN_TOPIC_OR_PARTITION")
		n.equal("opening", a.fetch(1), "0-4x1")
		n.equal("opening with acknowledgements", n.sharer("a").fetch(1, withAcks(ackOf(0, 0, 1))), "INVALID_REQUEST")
		n.equal("opening with ShareAcknowledge", n.sharer("a").ack(), "INVALID_SHARE_SESSION_EPOCH")
		a.epoch = 7
		n.equal("a wrong epoch", a.fetch(1), "INVALID_SHARE_SESSION_EPOCH")
		a.epoch = 0
		n.equal("opening again keeps the locks", a.fetch(1), "")
		n.writeBatches(1)
		n.equal("a forgotten partition", a.fetch(1, func(r *kmsg.ShareFetchRequest) {
			r.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: a.topic, Partitions: []int32{0}}}
		}), "")
		a.epoch = -1
		n.equal("closing", a.ack(ackOf(0, 1, share.Accept)), "")
		n.equal("the rest", b.fetch(9), "2-4x2 5-5x1")
		a.epoch = -1
		n.equal("closing twice", a.fetch(1), "SHARE_SESSION_NOT_FOUND")
	})
}

func TestShareDeliveryLimit(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, b *sharer) {
		n.writeBatches(3)
		for attempt := 1; attempt <= 3; attempt++ {
			n.equal("together", a.fetch(9)+a.ack(ackOf(0, 2, share.Release)), fmt.Sprint("0-2x", attempt))
		}
		n.equal("alone", a.fetch(9), "0-0x4")
		n.equal("fetching ahead", a.fetch(9), "")
		n.equal("another member", b.fetch(9), "1-1x4")
		n.equal("the last attempt", a.fetch(9, withAcks(ackOf(0, 0, share.Release))), "0-0x5")
		n.equal("the next record", a.fetch(9, withAcks(ackOf(0, 0, share.Release))), "2-2x4")
		n.equal("discarded", n.broker.ShareStats().Discarded, 1)
		n.equal("logged", n.log.contains("group=g topic=a partition=0 records=1 first_offset=0"), true)
	})
}

func TestShareReadCommitted(t *testing.T) {
	for _, configs := range []string{"", tiering} {
		onShareNode(t, configs, func(n *tierNode, a, _ *sharer) {
			n.configureShares("share.isolation.level", "read_committed")
			end := func(producer int64, marker record.Marker) {
				n.append(record.ControlBatch(record.Control{Marker: marker}, producer, 0, time.Now().UnixMilli()))
			}
			n.append(producerBatch(7, 0, true))
			n.append(producerBatch(8, 0, true))
			n.equal("open transactions", a.fetch(9), "")
			for i := range int32(40) {
				n.append(producerBatch(7, 1+i, true))
			}
			end(7, record.Abort)
			n.append(producerBatch(7, 41, true))
			end(7, record.Commit)
			if end(8, record.Commit); configs != "" {
				n.evict()
			}
			n.equal("among aborted records", a.fetch(1, longPoll), "1-1x1")
			n.equal("after them", a.fetch(1, longPoll), "43-43x1")
			n.equal("a marker as a gap", a.fetch(1, longPoll, withAcks(ackOf(1, 1, share.Accept), ackOf(42, 43, share.Gap, share.Accept))), "")
			n.equal("counts", n.broker.ShareStats().Counts, share.Counts{Delivered: 2, Accepted: 2})
		})
	}
}

func TestShareRemovedRecords(t *testing.T) {
	onShareNode(t, "segment.bytes=1024", func(n *tierNode, a, _ *sharer) {
		n.write(9)
		n.equal("before", a.fetch(2)+a.ack(ackOf(0, 0, share.Release)), "0-1x1")
		n.trim(4)
		n.equal("after DeleteRecords", a.fetch(2), "4-5x1")
		n.equal("lost", n.broker.ShareStats().Lost, 3)
		n.equal("logged", n.log.contains("records=3 first_offset=0 last_offset=3"), true)
		n.equal("a deleted record that was locked", a.ack(ackOf(1, 1, share.Accept), ackOf(4, 5, share.Release)), "")
		n.must(n.alter("cleanup.policy=compact min.cleanable.dirty.ratio=0.01"))
		n.pass(10)
		n.equal("after compaction", a.fetch(1), "7-7x1")
		n.equal("lost", n.broker.ShareStats().Lost, 5)
	})
}

// The leader takes an empty read for a gap up to the log's end. Neither a hole that is wider than
// the request, nor a lack of room, nor a store that fails may look like one.
func TestShareSkipsOnlyWhatIsGone(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		onShareNode(t, "segment.bytes=1024 cleanup.policy=compact min.cleanable.dirty.ratio=0", func(n *tierNode, a, _ *sharer) {
			for _, key := range "xxxabxxxxxxxxcxxxxxxdexxxxxf" {
				n.append(paddedBatch(record.Plain(), string(key), time.Now().UnixMilli()))
			}
			n.pass(5)
			want, _ := n.read(0)
			if n.equal("compacted", len(want) < 10, true); tiered {
				n.must(n.alter(tiering + " cleanup.policy=delete"))
				n.evict()
				n.store.before(storeDown)
				n.equal("the store is down", a.fetch(1, longPoll), "KAFKA_STORAGE_ERROR")
				n.store.before(storeFrozen)
				n.pass(10)
				n.equal("the store hangs", a.fetch(1)+a.fetch(1), "")
				n.store.before(nil)
				n.pass(120)
			}
			for i, offset := range want {
				got := a.fetch(1, longPoll, exactRecords, func(r *kmsg.ShareFetchRequest) { r.MaxBytes *= int32(i % 2) })
				n.equal("the next record", got+a.ack(ackOf(offset, offset, share.Accept)), fmt.Sprintf("%d-%dx1", offset, offset))
			}
			deposed := n.leader()
			n.write(1)
			n.restart()
			_, err := deposed.FetchThrough(nil, want[0], want[0], 0, replica.ReadUncommitted, true)
			n.equal("a former leader's read fails", err != nil, true)
			n.equal("its successor", n.sharer("a").fetch(1, longPoll), "28-28x1")
		})
	}
}

func TestSharePositions(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, b *sharer) {
		n.configureShares("share.auto.offset.reset", "latest")
		n.write(2)
		n.equal("latest", n.sharer("a").fetch(9), "")
		n.write(2)
		n.restart()
		n.equal("the position was committed", a.fetch(9, longPoll), "2-3x1")

		n.request(0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "a", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		}})
		n.equal("a new session after a reset", b.fetch(9), "1-3x1")
		n.equal("a lock from before", a.ack(ackOf(2, 3, share.Accept)), "NOT_LEADER_FOR_PARTITION")

		n.must(n.outcome(n.meta.DeleteTopics(n.t.Context(), meta.DeleteTopics{Topics: []meta.TopicRef{{Name: "a"}}})))
		n.must(n.create("a", ""))
		n.equal("a deleted topic", b.fetch(9), "UNKNOWN_TOPIC_ID")
		n.write(1)
		n.pass(20)
		n.write(1)
		n.configureShares("share.auto.offset.reset", "by_duration:PT10S")
		subscribeShares(n.t, n.Session(SessionOptions{}), "a")
		n.equal("a recreated topic, by duration", n.sharer("c").fetch(9), "1-1x1")
		n.equal("states", n.broker.ShareStats().States, 1)
	})
}

// The state is ahead of its epoch's log, as after an unclean election, and the log has since grown past it.
func TestShareStateIsCutToItsEpoch(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, _ *sharer) {
		n.write(2)
		key := share.Key{Group: "g", Topic: a.topic}
		s, err := n.groups.Load(n.t.Context(), key, n.leader().LeaderEpoch())
		n.must(err)
		s.Next, s.NextEpoch = 4, s.LeaderEpoch
		n.must(n.groups.Save(n.t.Context(), key, s))
		n.restart()
		n.write(4)
		n.equal("the new records", a.fetch(9, longPoll), "2-5x1")
	})
}

func TestShareFetchesTakeTurns(t *testing.T) {
	onShareNode(t, "", func(n *tierNode, a, b *sharer) {
		got := make(chan string, 4)
		for _, s := range []*sharer{a, b, n.sharer("c"), n.sharer("d")} {
			go func() { got <- s.id + " " + s.fetch(1, exactRecords, longPoll) }()
			n.pass(1)
		}
		n.write(1)
		n.equal("an append", <-got, "a 0-0x1")
		a.ack(ackOf(0, 0, share.Release))
		n.equal("a release", <-got, "b 0-0x2")
		n.writeBatches(2)
		synctest.Wait()
		n.equal("woken by one batch", len(got), 2)
	})
}

func wantShared(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

// shareTopic creates the topic jobs with these batches, for the group g to read from the start.
func shareTopic(t testing.TB, n *Node, batches ...[]byte) [16]byte {
	s := n.Session(SessionOptions{Principal: "User:root"})
	id := create(t, s, "jobs", 1)
	configureShares(t, s, "share.auto.offset.reset", "earliest")
	subscribeShares(t, s, "jobs")
	p, err := n.replicas.Partition(id, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, batch := range batches {
		appendTo(t, p, batch)
	}
	return id
}

func TestShareSessionsOnConnections(t *testing.T) {
	t.Parallel()
	n, addr := newNode(t)
	id := shareTopic(t, n, sizedBatch(2, 400<<10), sizedBatch(1, 200<<10))
	a, connection := dialSharer(t, addr, "a", id)
	b, _ := dialSharer(t, addr, "b", id)
	connection.send(2, a.request(9, longPoll, oneBatch))
	if _, err := connection.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	wantShared(t, "the second batch", b.fetch(9, longPoll), "2-2x1")
	_ = connection.Close()
	setQuota(t, addr, "consumer_byte_rate", 1000)
	wantShared(t, "the response that was not taken", b.fetch(9, longPoll), "0-1x2")
	if _, err := record.Check(b.last.Topics[0].Partitions[0].Records, record.Limits{}); err != nil {
		t.Error(err)
	}
	if s := n.broker.ShareStats(); s.Expired != 0 || b.last.ThrottleMillis == 0 {
		t.Errorf("%+v, throttled for %d ms", s, b.last.ThrottleMillis)
	}
}

func TestShareLocksBelongToAPrincipal(t *testing.T) {
	t.Parallel()
	r := &rights{t: t}
	r.node, _ = newNode(t, authorized)
	id := shareTopic(t, r.node, sizedBatch(1, 1))
	with := func(granted ...right) *sharer {
		user := r.user(granted...)
		return &sharer{id: "m", topic: id, send: func(req kmsg.Request) kmsg.Response { return r.ask(user, req) }}
	}
	group, topic, accept := onGroup(acl.Read), right{acl.Read, acl.Topic, "jobs"}, ackOf(0, 0, share.Accept)
	owner := with(group, topic)
	wantShared(t, "both rights", owner.fetch(1, longPoll), "0-0x1")
	for want, s := range map[string]*sharer{
		"GROUP_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED": with(topic),
		"TOPIC_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED": with(group),
		", INVALID_RECORD_STATE":                                 with(group, topic),
	} {
		wantShared(t, "another user", s.fetch(1)+", "+s.ack(accept), want)
	}
	wantShared(t, "the owner", owner.ack(accept), "")
}

// BenchmarkShareFetch delivers and accepts 500 records of 100 bytes over a connection. It includes the client.
func BenchmarkShareFetch(b *testing.B) {
	n, addr := newNode(b, func(o *Options) { o.strict = false })
	var batches [][]byte
	for range 5 * b.N {
		batches = append(batches, sizedBatch(100, 100))
	}
	s, _ := dialSharer(b, addr, "m", shareTopic(b, n, batches...))
	var acks []shareAck
	b.ReportAllocs()
	b.ResetTimer()
	for i := range int64(b.N) {
		if got := s.fetch(500, longPoll, withAcks(acks...)); got != fmt.Sprintf("%d-%dx1", 500*i, 500*i+499) {
			b.Fatal(got)
		}
		acks = []shareAck{ackOf(500*i, 500*i+499, share.Accept)}
	}
}
