package log

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

func TestRecoveredNodeServesItsRecords(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	if _, err := c.admin().CreateTopic(within(t), 1, 3, map[string]*string{"min.insync.replicas": new("1")}, "t"); err != nil {
		t.Fatal(err)
	}
	produce(t, c.client(), "t", "before")
	c.awaitInSync()
	dir := c.machines[2].opts.DataDir
	if _, err := recoverQuorum(dir, raftlog.RecoverOptions{FS: c.disk(2)}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Fatalf("recovering a running node: %v", err)
	}
	c.crash(1, 2, 3)
	plan, err := recoverQuorum(dir, raftlog.RecoverOptions{FS: c.disk(2)})
	if err != nil || !strings.Contains(plan.String(), "never return: [1 3]") || len(plan.Gone) > 0 {
		t.Fatal(plan, err)
	}
	c.start(2)
	if err := c.machines[1].start(within(t)); err == nil || !strings.Contains(err.Error(), "recovered without node 1") {
		t.Fatalf("a lost node returns: %v", err)
	}
	cl := client(t, c.addr(2), kgo.ConsumeTopics("t"))
	produce(t, cl, "t", "after")
	if got := values(consume(t, cl, 2)); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("read %q", got)
	}
}

func TestLearnerIsDescribedAndItsDamageExplained(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 2)
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topicname.ClusterMetadata, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	learner := c.client().Broker(2)
	c.await("the leader's view from the learner", func() bool {
		resp, err := req.RequestWith(within(t), learner)
		if err != nil {
			return false
		}
		p := resp.Topics[0].Partitions[0]
		return p.LeaderID == 1 && len(p.CurrentVoters) == 1 && p.CurrentVoters[0].LogEndOffset == p.HighWatermark &&
			len(p.Observers) == 1 && p.Observers[0].ReplicaID == 2 && p.Observers[0].LogEndOffset == p.HighWatermark
	})

	c.kill(2)
	dir := c.machines[2].opts.DataDir
	advised := func() bool {
		report, err := verify(within(t), c.disk(2), dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(report.Findings, func(f Finding) bool { return strings.Contains(f.Do, "new invitation") })
	}
	if advised() {
		t.Error("verify finds damage in intact metadata")
	}
	if err := c.disk(2).RemoveAll(path.Join(dir, metadataDir)); err != nil {
		t.Fatal(err)
	}
	if err := c.machines[2].start(within(t)); !errors.Is(err, ErrMetadataDamaged) || !strings.Contains(err.Error(), "new invitation") || !advised() {
		t.Errorf("without its metadata: %v; verify agrees: %t", err, advised())
	}
}
