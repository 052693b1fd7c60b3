package log

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/share"
)

func shareJoinRequest(group, member, topic string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, SubscribedTopicNames: []string{topic}}
}

func startOffsetRequest(group, topic string, offset int64) *kmsg.AlterShareGroupOffsetsRequest {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
}

func startOffsetsRequest(group string, topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) *kmsg.DescribeShareGroupOffsetsRequest {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group, Topics: topics}}}
}

// The test acts as the leader on node 1, while the coordinator is on node 3 and then moves.
func TestCoordinatorKeepsShareStates(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 3, spreadLeaders)
	awaitPreferredLeaders(c)
	key := share.Key{Group: keyLedBy(c, topicname.ConsumerOffsets, "g", 3), Topic: createLedBy(c, "jobs", 1)}
	produce(t, c.client(), "jobs", numbered("job", 10)...)
	store, session := c.node(1).shareStore, c.node(1).Session(SessionOptions{})
	expect := func(want error, attempt func() error) {
		t.Helper()
		c.await("a known outcome", func() bool {
			err := attempt()
			known := slices.Contains([]error{nil, share.ErrFenced, share.ErrStale, share.ErrNoState}, err)
			if known && !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			return known
		})
	}
	load := func(epoch int32, want error) (s share.State) {
		t.Helper()
		expect(want, func() (err error) { s, err = store.Load(within(t), key, epoch); return err })
		return s
	}
	save := func(s share.State, want error) {
		t.Helper()
		expect(want, func() error { return store.Save(within(t), key, s) })
	}
	reset := func(offset int64) {
		c.await("a reset", func() bool {
			resp, err := startOffsetRequest(key.Group, "jobs", offset).RequestWith(within(t), session)
			return err == nil && resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	awaitPosition := func(start, lag int64) {
		c.await(fmt.Sprint("start ", start, " and lag ", lag), func() bool {
			resp, err := startOffsetsRequest(key.Group).RequestWith(within(t), session)
			if err != nil || resp.Groups[0].ErrorCode != 0 {
				return false
			}
			p := resp.Groups[0].Topics[0].Partitions[0]
			return p.StartOffset == start && p.Lag == lag
		})
	}

	load(1, share.ErrNoState)
	reset(share.Unset)
	awaitPosition(-1, -1)
	first := load(1, nil)
	s := first
	s.Sequence, s.Next, s.NextEpoch, s.Runs = s.Sequence+1, 7, 1, []share.Run{{First: 2, Last: 3, Deliveries: 2}}
	save(s, nil)
	save(s, nil)
	save(first, share.ErrStale)
	awaitPosition(2, 5)
	c.await("the lag metric", func() bool {
		lags := scrape(t, c.node(3))["kafka_consumergroup_lag"].GetMetric()
		return len(lags) == 1 && lags[0].Gauge.GetValue() == 5
	})
	load(0, share.ErrFenced)

	c.stop(3)
	if got := load(1, nil); got.Next != 7 || got.NextEpoch != 1 || !slices.Equal(got.Runs, s.Runs) {
		t.Errorf("the next coordinator has %+v, want %+v", got, s)
	}
	s.Sequence++
	save(s, share.ErrStale) // it was on its way during that load
	successor := load(2, nil)
	save(s, share.ErrFenced)
	reset(1)
	save(successor, share.ErrStale)
	load(1, share.ErrFenced)
	awaitPosition(1, 9)

	s = load(2, nil)
	adm := c.admin()
	c.await("the state to follow its topic", func() bool {
		_, _ = adm.DeleteTopic(within(t), "jobs") // repeated, since the controller may have moved
		return errors.Is(store.Save(within(t), key, s), share.ErrNoState)
	})
}

func TestShareGroupsHaveConfigsAndLimits(t *testing.T) {
	t.Parallel()
	n, addr := newNode(t, func(o *Options) { _ = o.Set("group.share.max.size", "1") })
	createTopic(t, addr, "jobs", 2, nil)
	w, long := dial(t, addr), strings.Repeat("x", 256)
	for config, valid := range map[[2]string]bool{
		{"share.heartbeat.interval.ms", "9000"}:        true,
		{"share.auto.offset.reset", "by_duration:P1D"}: true,
		{"share.auto.offset.reset", "none"}:            false,
		{"share.isolation.level", "by_duration:P1D"}:   false,
		{"share.record.lock.duration.ms", "14999"}:     false,
		{"share.delivery.count.limit", "11"}:           false,
		{"errors.deadletterqueue.topic.name", "dead"}:  false,
	} {
		if code := change(w, groupResource, "g", config); (code == 0) != valid {
			t.Errorf("%q: error %d", config, code)
		}
	}
	for _, c := range []struct {
		group, member string
		want          error
	}{
		{"g", "a", nil}, {"g", "a", nil}, {"g", "b", kerr.GroupMaxSizeReached}, {"g", long, kerr.InvalidRequest}, {long, "a", kerr.InvalidGroupID},
	} {
		awaitCoordinator(t, n.Session(SessionOptions{}), c.group)
		resp := ask[*kmsg.ShareGroupHeartbeatResponse](w, 1, shareJoinRequest(c.group, c.member, "jobs"))
		if kerr.ErrorForCode(resp.ErrorCode) != c.want || c.want == nil && resp.HeartbeatIntervalMillis != 9000 {
			t.Errorf("%.9s joins %.9s: %+v, want %v", c.member, c.group, resp, c.want)
		}
	}
	g := ask[*kmsg.ShareGroupDescribeResponse](w, 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}}).Groups[0]
	if g.GroupState != "Stable" || len(g.Members) != 1 || !slices.Equal(g.Members[0].Assignment.TopicPartitions[0].Partitions, []int32{0, 1}) {
		t.Errorf("the group is described as %+v", g)
	}
}

// checkNoShareGroups expects a node below their level to refuse them with the remedy.
func checkNoShareGroups(t *testing.T, n *Node) {
	_, joining := shareJoinRequest("workers", "a", "jobs").RequestWith(within(t), n.Session(SessionOptions{}))
	_, configuring := n.meta.Image().GroupConfigValue(meta.ConfigChange{Op: meta.ConfigSet, Key: meta.ShareResetKey, Value: "earliest"})
	for _, err := range []error{joining, configuring} {
		if err == nil || !strings.Contains(err.Error(), "millrace cluster finalize 3") {
			t.Errorf("share groups before level 3: %v", err)
		}
	}
}
