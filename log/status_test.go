package log

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/acl"
)

func TestStatusAndInvitationNeedRights(t *testing.T) {
	t.Parallel()
	n, _ := newNode(t, func(o *Options) {
		o.Authorize, o.SuperUsers, o.Cluster.Listen = true, []string{"User:root"}, "127.0.0.1:0"
	})
	r := &rights{t: t, node: n}
	describe, invite := kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrUpdateFeaturesRequest()
	clusterapi.Put(&describe.UnknownTags, clusterapi.StatusRequest{})
	clusterapi.Put(&invite.UnknownTags, clusterapi.InviteRequest{})
	for _, op := range []acl.Operation{acl.Create, acl.Describe, acl.Alter} {
		check := func(what string, allowed bool, code int16, tags kmsg.Tags) {
			if (tags.Len() > 0) != allowed || (code == kerr.ClusterAuthorizationFailed.Code) == allowed {
				t.Errorf("%s with %v: error %d, %d tagged fields", what, op, code, tags.Len())
			}
		}
		user := r.user(onCluster(op))
		described := r.ask(user, describe).(*kmsg.DescribeClusterResponse)
		check("status", op != acl.Create, described.ErrorCode, described.UnknownTags)
		invited := r.ask(user, invite).(*kmsg.UpdateFeaturesResponse)
		check("invitation", op == acl.Alter, invited.ErrorCode, invited.UnknownTags)
	}
}

// TestMetricsAddUpOverACluster sums metrics over the nodes, as dashboards do.
func TestMetricsAddUpOverACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	createTopic(t, c.addr(1), "orders", 3, nil)
	producer, offsets := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner())), kadm.Offsets{}
	for p := range int32(3) {
		if err := producer.ProduceSync(within(t), &kgo.Record{Topic: "orders", Partition: p}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		offsets.AddOffset("orders", p, 0, -1)
	}
	c.await("a commit", func() bool { return c.admin().CommitAllOffsets(within(t), "shop", offsets) == nil })
	awaitSums := func(sums map[string]float64) {
		t.Helper()
		for name, want := range sums {
			c.await(name, func() bool {
				sum := 0.0
				for _, id := range c.running() {
					for _, m := range scrape(t, c.node(id))[name].GetMetric() {
						sum += m.GetGauge().GetValue()
					}
				}
				return sum == want
			})
		}
	}
	const partitions = 3 + 32
	awaitSums(map[string]float64{
		"kafka_brokers": 3, "kafka_consumergroup_lag_sum": 3, "kafka_topic_partitions": partitions, "kafka_topic_partition_replicas": 3 * partitions,
		activeController.Name: 1, leaderCount.Name: partitions, replicaCount.Name: 3 * partitions, underReplicated.Name: 0,
	})
	if scrape(t, c.node(3))[replicaLag.Name] == nil {
		t.Error("a follower reports no lag")
	}

	c.kill(3)
	describe := kmsg.NewPtrDescribeClusterRequest()
	clusterapi.Put(&describe.UnknownTags, clusterapi.StatusRequest{})
	described := ask[*kmsg.DescribeClusterResponse](dial(t, c.addr(1)), 2, describe)
	if s, err := clusterapi.Get[clusterapi.Status](&described.UnknownTags); s == nil || s.Node(3).Answers() {
		t.Errorf("the status must not wait for the controller to notice a kill: %+v, %v", s, err)
	}
	awaitSums(map[string]float64{
		"kafka_brokers": 2, "kafka_consumergroup_lag_sum": 3, fencedBrokers.Name: 1, underReplicated.Name: partitions, atMinISR.Name: partitions,
	})
}
