package host

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

func TestRecoverFromALostMajority(t *testing.T) {
	c := newNetCluster(t, 5)
	c.await("a topic", func() bool {
		_, err := c.running[1].CreateTopics(t.Context(), meta.CreateTopics{Topics: []meta.NewTopic{
			{Name: "t", Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{{3, 2}, {4, 5}}}}})
		return err == nil
	})
	c.change(1, 2)
	c.kill(2)
	c.change(1) // node 1 is now ahead of the log from which the cluster recovers
	before := c.running[1].Image().TopicByName("t").Partitions[0]
	for id := range c.running {
		c.kill(id)
	}
	recoverFrom := func(node int32, dryRun bool, keep ...int32) (raftlog.RecoveryPlan, error) {
		return raftlog.Recover(raftlog.RecoverOptions{FS: c.disks[node], Dir: metaDir, Directory: netDirectory(node), Keep: keep, DryRun: dryRun})
	}
	_, err := recoverFrom(2, false, 1, 3)
	wantText(t, err, "still have a majority")
	_, err = recoverFrom(2, false, 9)
	wantText(t, err, "cannot keep node 9")
	for _, dryRun := range []bool{true, false} {
		plan, err := recoverFrom(2, dryRun, 1)
		if err != nil || !slices.Equal(plan.Lost, []int32{3, 4, 5}) || !slices.Equal(plan.Gone, []string{"t/1"}) {
			t.Fatalf("%+v, %v", plan, err)
		}
	}

	c.start(2, 1)
	im := c.running[1].Image()
	if got := im.Feature("changes"); got != 1 {
		t.Errorf("node 1 has change %d, the recovered log had 1", got)
	}
	if p := im.TopicByName("t").Partitions[0]; p.Leader == 3 || !p.Complete(2) || p.LeaderEpoch < before.LeaderEpoch+1<<16 {
		t.Errorf("%+v", p)
	}
	_, err = c.open(3)
	wantText(t, err, "recovered without node 3")
	c.join(6)
	c.awaitVoters(1, 2, 6)
	c.change(6, 1, 2)
}
