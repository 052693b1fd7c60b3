package log

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	logclient "github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/route"
	"github.com/millrace/millrace/log/internal/txn"
)

// keyLedBy returns a group or transactional id that a node coordinates.
func keyLedBy(c *testCluster, topic, prefix string, node int32) (key string) {
	c.t.Helper()
	c.await(fmt.Sprint("node ", node, " to lead a part of ", topic), func() bool {
		return slices.ContainsFunc(numbered(prefix, 100), func(k string) bool {
			key = k
			return c.leader(topic, coord.PartitionFor(k, meta.InternalPartitions)) == node
		})
	})
	return key
}

// spreadLeaders has the nodes take over the partitions that prefer them without delay.
func spreadLeaders(o *Options) { o.Cluster.timing.LeaderReturn = 50 * time.Millisecond }

func awaitPreferredLeaders(c *testCluster) {
	c.awaitPartitions("preferred leaders", func(_ *meta.Topic, p *meta.Partition) bool {
		return p.Target == nil && p.Leader == p.Replicas[0].NodeID
	})
}

// createLedBy creates a topic of one partition on the given nodes, through the last of them.
func createLedBy(c *testCluster, topic string, replicas ...int32) [16]byte {
	c.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}}
	created := ask[*kmsg.CreateTopicsResponse](dial(c.t, c.addr(replicas[len(replicas)-1])), 7, req).Topics[0]
	if created.ErrorCode != 0 {
		c.t.Fatalf("create %s: %s", topic, *created.ErrorMessage)
	}
	return created.TopicID
}

// clientOn returns a client in a node's process.
func clientOn(n *Node) *logclient.Client {
	return logclient.New(n.Session(SessionOptions{}), logclient.Options{Logger: discard()})
}

// settled repeats a request, as a client would, until its error code is not retriable.
func settled(c *testCluster, request func() int16) (err error) {
	c.t.Helper()
	c.await("a final answer", func() bool {
		err = kerr.ErrorForCode(request())
		return !kerr.IsRetriable(err) && err != kerr.ConcurrentTransactions
	})
	return err
}

func mustSettle(c *testCluster, request func() int16) {
	c.t.Helper()
	if err := settled(c, request); err != nil {
		c.t.Fatal(err)
	}
}

func commitOffset(t testing.TB, n *Node, group, topic string, offset int64) {
	t.Helper()
	offsets := map[logclient.TopicPartition]logclient.Committed{{Topic: topic}: {Offset: offset}}
	if err := clientOn(n).CommitOffsets(within(t), logclient.GroupMeta{Group: group, Generation: -1}, offsets); err != nil {
		t.Fatal(err)
	}
}

// offsetsAt asks one node for all offsets of a group.
func offsetsAt(w *wire, group string) *kmsg.OffsetFetchResponse {
	return ask[*kmsg.OffsetFetchResponse](w, 7, &kmsg.OffsetFetchRequest{Group: group, RequireStable: true})
}

func oneRecord() []byte { return batchOf(record.Plain(), [2]string{"k", "v"}) }

func TestAnyNodeServesTheCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, spreadLeaders, func(o *Options) {
		o.Authorize, o.SuperUsers = true, []string{"User:ANONYMOUS"}
	})
	awaitPreferredLeaders(c)
	checkNewTopicsWorkAtOnce(t, c)
	checkSessionsReachAllNodes(t, c)
	checkOffsetsFollowDeletions(t, c)
	checkLateMarkers(t, c, 1)
	checkLateMarkers(t, c, 2)
	checkMarkersPassADeadNode(t, c)
}

// Node 3 is silent, and more transactions wait for it than there are requests in flight.
func checkMarkersPassADeadNode(t *testing.T, c *testCluster) {
	createLedBy(c, "dead", 3)
	createLedBy(c, "alive", 2)
	if err := c.node(1).view.Refresh(within(t)); err != nil {
		t.Fatal(err)
	}
	c.Isolate(3)
	markers := route.NewMarkers(c.node(1).gate)
	write := func(ctx context.Context, producer int64, topic string) error {
		return markers.WriteMarkers(ctx, txn.Markers{ProducerID: 1<<40 + producer, Stamp: txn.Stamp{End: 1}, Partitions: []txn.TopicPartition{{Topic: topic}}})[0]
	}
	var alive sync.WaitGroup
	for producer := range int64(40) {
		inBackground(t, func(ctx context.Context) {
			for ctx.Err() == nil {
				if err := write(ctx, producer, "dead"); err == nil || errors.Is(err, coord.ErrNoPartition) {
					t.Errorf("a marker for a silent node counts as written: %v", err)
					return
				}
			}
		})
		alive.Go(func() {
			if err := write(within(t), producer, "alive"); err != nil {
				t.Error(err)
			}
		})
	}
	alive.Wait()
	if p, err := c.node(2).replicas.PartitionByName("alive", 0); err != nil || p.HighWatermark() != 40 {
		t.Errorf("node 2 lacks markers: %v", err)
	}
}

func checkNewTopicsWorkAtOnce(t *testing.T, c *testCluster) {
	leader, follower := dial(t, c.addr(2)), dial(t, c.addr(3))
	for _, topic := range numbered("new", 5) {
		req := produceRequest(topic, createLedBy(c, topic, 2, 3, 1), oneRecord())
		if code := produced(ask[*kmsg.ProduceResponse](leader, 13, req)).ErrorCode; code != 0 {
			t.Fatalf("the first Produce to %s: error %d", topic, code)
		}
		resp := ask[*kmsg.ProduceResponse](follower, 13, req)
		if p := produced(resp); p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != 2 ||
			len(resp.Brokers) != 1 || fmt.Sprint(resp.Brokers[0].Host, ":", resp.Brokers[0].Port) != c.addr(2) {
			t.Fatalf("a follower's hint: %+v", resp)
		}
	}
}

func checkSessionsReachAllNodes(t *testing.T, c *testCluster) {
	s := c.node(1).Session(SessionOptions{})
	create(t, s, "wide", 6)
	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "wide"}}
	for p := range int32(6) {
		list.Topics[0].Partitions = append(list.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: -2})
	}
	for caller, want := range map[SessionOptions]int16{
		{Principal: EnginePrincipal}:                    0,
		{Principal: EnginePrincipal, Host: "127.0.0.1"}: kerr.TopicAuthorizationFailed.Code,
		{Principal: "User:eve"}:                         kerr.TopicAuthorizationFailed.Code,
	} {
		resp, err := list.RequestWith(within(t), c.node(1).Session(caller))
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 6 ||
			slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool { return p.ErrorCode != want }) {
			t.Errorf("ListOffsets of %v: %v, %+v", caller, err, resp)
		}
	}
	describe := kmsg.NewPtrDescribeGroupsRequest()
	for _, node := range c.running() {
		group := keyLedBy(c, topicname.ConsumerOffsets, "g", node)
		commitOffset(t, c.node(1), group, "wide", 0)
		describe.Groups = append(describe.Groups, group)
	}
	c.await("the groups of all nodes", func() bool {
		listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(within(t), s)
		described, err2 := describe.RequestWith(within(t), s)
		return err == nil && err2 == nil && len(listed.Groups) == 3 && len(described.Groups) == 3 &&
			!slices.ContainsFunc(described.Groups, func(g kmsg.DescribeGroupsResponseGroup) bool { return g.State != "Empty" })
	})
}

// Deleting a topic dropped its offsets only on the node that was asked.
func checkOffsetsFollowDeletions(t *testing.T, c *testCluster) {
	group, coordinator := keyLedBy(c, topicname.ConsumerOffsets, "deleted", 3), dial(t, c.addr(3))
	createLedBy(c, "again", 1)
	for _, retentionMs := range []int64{-1, 3_600_000} { // Kafka's record for the second has no topic id
		commit := &kmsg.OffsetCommitRequest{Group: group, Generation: -1, RetentionTimeMillis: retentionMs,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "again", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}}}}
		mustSettle(c, func() int16 {
			return ask[*kmsg.OffsetCommitResponse](coordinator, 4, commit).Topics[0].Partitions[0].ErrorCode
		})
		if err := clientOn(c.node(1)).DeleteTopics(within(t), "again"); err != nil {
			t.Fatal(err)
		}
		createLedBy(c, "again", 1)
		c.await("the offset to go", func() bool {
			resp := offsetsAt(coordinator, group)
			if len(resp.Topics) > 0 && resp.Topics[0].Partitions[0].Offset != -1 {
				t.Fatalf("the new topic has an offset: %+v", resp.Topics)
			}
			if len(resp.Topics) > 0 {
				// A busy node misses a topic that came and went between two looks at the
				// metadata. It drops the offsets at the next deletion that it sees.
				createLedBy(c, "other", 1)
				if err := clientOn(c.node(1)).DeleteTopics(within(t), "other"); err != nil {
					t.Fatal(err)
				}
			}
			return resp.ErrorCode == 0 && len(resp.Topics) == 0
		})
	}
}

// The markers of an aborted transaction arrive again while the producer's next one is open.
// Node 2 coordinates the transactions; node 3 has their records and offsets.
func checkLateMarkers(t *testing.T, c *testCluster, version int16) {
	topic := fmt.Sprint("late", version)
	id, group := keyLedBy(c, topicname.TransactionState, topic, 2), keyLedBy(c, topicname.ConsumerOffsets, topic, 3)
	topicID := createLedBy(c, topic, 3, 2, 1)
	coordinator, leader := dial(t, c.addr(2)), dial(t, c.addr(3))
	var p *kmsg.InitProducerIDResponse
	mustSettle(c, func() int16 { p = initProducer(coordinator, 4, id, -1, -1); return p.ErrorCode })
	write := func(sequence int32, offset int64) {
		if version == 1 {
			if err := settled(c, func() int16 { return produceInTxn(leader, 11, id, topic, p, sequence) }); err != kerr.TransactionAbortable {
				t.Fatalf("a batch outside the transaction: %v", err)
			}
			ask[kmsg.Response](coordinator, 3, &kmsg.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}})
			ask[kmsg.Response](coordinator, 3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Group: group})
		}
		mustSettle(c, func() int16 { return produceInTxn(leader, 10+version, id, topic, p, sequence) })
		commit := &kmsg.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: group, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
		mustSettle(c, func() int16 {
			return ask[*kmsg.TxnOffsetCommitResponse](leader, 3+version, commit).Topics[0].Partitions[0].ErrorCode
		})
	}
	write(0, 1)
	endTxn(coordinator, 3+version, id, p, false)
	awaitState(coordinator, id, "CompleteAbort")
	p.ProducerEpoch += version - 1

	n := c.node(2)
	state, err := n.replicas.PartitionByName(topicname.TransactionState, n.txns.Partition(id))
	if err != nil {
		t.Fatal(err)
	}
	abort := txn.Markers{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Version: version,
		Stamp:      txn.Stamp{CoordinatorEpoch: state.LeaderEpoch(), End: state.LogEnd() - 1},
		Partitions: []txn.TopicPartition{{Topic: topic}, {Topic: topicname.ConsumerOffsets, Partition: n.groups.Partition(group)}}}
	if err := errors.Join(route.NewMarkers(n.gate).WriteMarkers(within(t), abort)...); err != nil {
		t.Errorf("version %d: a retried marker must succeed (KAFKA-19999): %v", version, err)
	}
	write(int32(2-version), 2)
	if errs := route.NewMarkers(n.gate).WriteMarkers(within(t), abort); slices.Contains(errs, nil) {
		t.Errorf("version %d: late markers: %v", version, errs)
	}
	endTxn(coordinator, 3+version, id, p, true)
	awaitState(coordinator, id, "CompleteCommit")

	read := fetchRequest(topic, topicID, 0)
	read.IsolationLevel = 1
	if got := fetched(ask[*kmsg.FetchResponse](leader, 13, read)); len(got.AbortedTransactions) != 1 || got.LastStableOffset != got.HighWatermark {
		t.Errorf("version %d: aborted %+v, stable up to %d of %d", version, got.AbortedTransactions, got.LastStableOffset, got.HighWatermark)
	}
	if got := offsetsAt(leader, group); len(got.Topics) != 1 || got.Topics[0].Partitions[0].Offset != 2 {
		t.Errorf("version %d: offsets %+v", version, got)
	}
}

// Clients still reach a node that the others have replaced. It never hears of that.
func TestACutOffNodeLetsItsClientsGo(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 3, shortSessions, spreadLeaders)
	id := createLedBy(c, "t", 3, 2, 1)
	group := keyLedBy(c, topicname.ConsumerOffsets, "g", 3)
	producer, consumer := c.client(kgo.ProduceRequestTimeout(time.Minute)), c.client(kgo.ConsumeTopics("t"), kgo.FetchMaxWait(50*time.Millisecond))
	produce(t, producer, "t", "before")
	consume(t, consumer, 1)
	commitOffset(t, c.node(1), group, "t", 1)
	stale := dial(t, c.addr(3))

	c.Isolate(3)
	if got := offsetsAt(stale, group); !kerr.IsRetriable(kerr.ErrorForCode(got.ErrorCode)) {
		t.Errorf("a coordinator that may have been replaced answers %+v", got)
	}
	produce(t, producer, "t", "after")
	if got := values(consume(t, consumer, 1)); got[0] != "after" {
		t.Errorf("consumed %q", got)
	}
	commitOffset(t, c.node(1), group, "t", 2)

	c.await("node 3 to notice", c.node(3).view.CutOff)
	if got := fetched(ask[*kmsg.FetchResponse](stale, 13, fetchRequest("t", id, 0))); len(got.RecordBatches) == 0 || got.HighWatermark != 1 {
		t.Errorf("committed records: %+v", got)
	}
	if got := fetched(ask[*kmsg.FetchResponse](stale, 13, fetchRequest("t", id, 100))); got.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("an offset that only a new leader could have: error %d", got.ErrorCode)
	}
	doomed := produceRequest("t", id, oneRecord())
	doomed.Acks = 1
	if got := produced(ask[*kmsg.ProduceResponse](stale, 13, doomed)); got.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("acks=1: error %d", got.ErrorCode)
	}
	c.await("node 3 to hang up", func() bool {
		req := kmsg.NewPtrMetadataRequest()
		stale.send(12, req)
		_, err := stale.receive(req)
		return err != nil
	})
	if topics, err := admin(t, c.addr(3)).ListTopics(within(t)); err != nil || !topics.Has("t") {
		t.Errorf("a new client of node 3: %v, %v", topics, err)
	}

	c.Heal()
	if got, err := clientOn(c.node(3)).FetchOffsets(within(t), group, true); err != nil || got[logclient.TopicPartition{Topic: "t"}].Offset != 2 {
		t.Errorf("offsets after the cut: %v, %v", got, err)
	}
}

// fetchedFrom records the broker of a client's latest batch.
type fetchedFrom struct{ atomic.Int32 }

func (f *fetchedFrom) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	f.Store(b.NodeID)
}

func TestConsumersReadInTheirRack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, func(o *Options) {
		o.Cluster.Rack = fmt.Sprint("rack", o.NodeID)
		o.Cluster.timing.LeaderReturn = time.Hour // an election would rescue a stranded consumer
	})
	createLedBy(c, "t", 2, 1, 3)
	var from fetchedFrom
	producer, consumer := c.client(), c.client(kgo.ConsumeTopics("t"), kgo.Rack("rack3"), kgo.WithHooks(&from))
	sent := 0
	readsFrom := func(node int32) {
		c.await(fmt.Sprint("a read from node ", node), func() bool {
			sent++
			produce(t, producer, "t", fmt.Sprint(sent))
			if got := values(consume(t, consumer, 1)); got[0] != fmt.Sprint(sent) {
				t.Fatalf("consumed %q, want %d", got, sent)
			}
			return from.Load() == node
		})
	}
	readsFrom(3)
	c.kill(2)
	readsFrom(3)

	c.awaitInSync()
	w := dial(t, c.addr(1))
	m := ask[*kmsg.MetadataResponse](w, 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
	if p := m.Topics[0].Partitions[0]; len(m.Brokers) != 2 || *m.Brokers[1].Rack != "rack3" || m.ControllerID != 1 || !slices.Equal(p.OfflineReplicas, []int32{2}) {
		t.Errorf("metadata without node 2: %+v", m)
	}
	all := ask[*kmsg.DescribeClusterResponse](w, 2, &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeFencedBrokers: true}).Brokers
	if len(all) != 3 || all[0].IsFenced || !all[1].IsFenced {
		t.Errorf("with fenced brokers: %+v", all)
	}

	c.start(2)
	c.awaitInSync()
	c.kill(3)
	readsFrom(1)
}

// A producer's first batch is refused for a moment, and its second is already on the way.
// Stored, that one would leave the first out of order forever.
func TestASecondBatchDoesNotOvertakeARefusedFirst(t *testing.T) {
	_, addr := newNode(t)
	createTopic(t, addr, "t", 1, nil)
	w := dial(t, addr)
	for i, step := range []struct {
		sequence int32
		want     error
	}{{0, kerr.CorruptMessage}, {1, kerr.OutOfOrderSequenceNumber}, {0, nil}, {1, nil}} {
		h := record.Plain()
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = 7, 0, step.sequence
		batch := batchOf(h, [2]string{"k", "v"})
		if i == 0 {
			batch[len(batch)-2]++
		}
		if got := produced(ask[*kmsg.ProduceResponse](w, 9, produceRequest("t", [16]byte{}, batch))); kerr.ErrorForCode(got.ErrorCode) != step.want {
			t.Errorf("step %d: error %d, want %v", i, got.ErrorCode, step.want)
		}
	}
}
