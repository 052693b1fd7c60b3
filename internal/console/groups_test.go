package console_test

import (
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

func (f fixture) group(name string) (g logview.Group) {
	f.t.Helper()
	f.Get("/v1/groups/"+url.PathEscape(name), &g)
	return g
}

func (f fixture) committed(group string) (offsets []int64) {
	f.t.Helper()
	for _, p := range f.group(group).Partitions {
		offsets = append(offsets, *p.Committed)
	}
	return offsets
}

func (f fixture) preview(group, query string) (plan map[string]any) {
	f.t.Helper()
	f.Get("/v1/groups/"+group+"/reset?"+query, &plan)
	return plan
}

func TestGroupsOfBothProtocols(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("orders", 2, 10)
	f.topic("refunds", 1, 10)
	f.commit("eu/old", "orders", 1, 2)
	f.commit("eu/old", "refunds", 9)
	f.commit("new", "orders", 5, 4)
	before := f.preview("new", "to=start")

	classic := f.client.NewGroup(client.GroupOptions{Group: "eu/old", Topics: []string{"orders"}})
	defer classic.Close(t.Context())
	_, err := classic.Join(t.Context())
	f.must(err)
	join := kmsg.ConsumerGroupHeartbeatRequest{Group: "new", MemberID: "m", RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{"orders"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	joined, err := join.RequestWith(t.Context(), f.Cluster)
	f.must(err)
	f.must(kerr.ErrorForCode(joined.ErrorCode))

	for i, want := range []string{"classic Stable 8", "consumer Stable 1"} {
		listed := f.list("/v1/groups").Groups[i]
		g := f.group(listed.Group)
		f.equal(want, listed.Type, listed.State, *listed.Lag)
		f.equal(want, g.Type, g.State, *g.Lag)
		f.equal("map[orders:[0 1]] true 1", g.Members[0].Assigned, g.Partitions[1].Member == g.Members[0].ID, g.Coordinator)
		f.refuses("/v1/groups/"+url.PathEscape(g.Group)+"/reset?to=end", nil, 409, "stop its consumers")
	}
	f.refuses("/v1/groups/new/reset", before, 409, "stop its consumers")
	ofTopic := f.list("/v1/groups?topic=refunds").Groups
	f.equal("1 eu/old 1", len(ofTopic), ofTopic[0].Group, *ofTopic[0].Lag)
	f.refuses("/v1/groups/absent", nil, 404, "group absent does not exist")
}

func TestShareGroup(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("jobs", 2, 10)
	heartbeat := func(req kmsg.ShareGroupHeartbeatRequest) {
		t.Helper()
		req.GroupID, req.MemberID = "workers", "m"
		resp, err := req.RequestWith(t.Context(), f.Cluster)
		f.must(err)
		f.must(kerr.ErrorForCode(resp.ErrorCode))
	}
	f.commit("audit", "jobs", 4, 5)
	heartbeat(kmsg.ShareGroupHeartbeatRequest{SubscribedTopicNames: []string{"jobs"}})
	g := f.group("workers")
	f.equal("share Stable map[jobs:[0 1]] 10", g.Type, g.State, g.Members[0].Assigned, *g.Lag)
	f.refuses("/v1/groups/workers/reset?to=end", nil, 409, "stop its consumers")

	heartbeat(kmsg.ShareGroupHeartbeatRequest{MemberEpoch: -1})
	f.equal("200 [2 2]", f.Do("POST", "/v1/groups/workers/reset", f.preview("workers", "to=2&topic=jobs"), nil), f.committed("workers"))
	listed := f.list("/v1/groups?topic=jobs").Groups
	f.equal("1 share 6 6", *listed[0].Lag, listed[1].Type, *listed[1].Lag, *f.group("workers").Lag)
}

func TestResetAppliesExactlyThePreview(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 2, 10)
	f.commit("g", "t", 1, 2)
	const path = "/v1/groups/g/reset"
	apply := func(plan any, want string) {
		t.Helper()
		f.equal("200 "+want, f.Do("POST", path, plan, nil), f.committed("g"))
	}
	toEnd := f.preview("g", "to=end")
	f.equal("[1 2]", f.committed("g"))
	f.put("t", 10, nil, []byte("arrives after the preview, and is not skipped"))
	apply(toEnd, "[5 5]")
	apply(f.preview("g", "to=1970-01-01T00:00:00.005Z"), "[3 2]")
	apply(f.preview("g", "to=99&topic=t&partition=1"), "[3 5]")

	stale := f.preview("g", "to=start")
	f.commit("g", "t", 3, 4)
	f.refuses(path, stale, 409, "t/1 has moved since the preview")
	f.refuses(path, `{"moves":[{"topic":"t","partition":0,"prior":3,"new":7}]}`, 409, "spans 0 to 6")
	f.refuses(path, `{"moves":[{"topic":"t","partition":-1,"new":0}]}`, 409, "does not exist")
	f.refuses(path, `{"moves":[{"topic":"t","partition":0,"prior":3}]}`, 400, "needs topic, partition and new")
	f.refuses(path, `{"moves":[{"topic":"t","partition":0,"new":1},{"topic":"t","partition":0,"new":2}]}`, 400, "repeats t/0")
	f.refuses(path, `{}`, 400, "no moves")
	f.refuses(path, nil, 400, "use start, end")
	f.refuses(path+"?to=end&partition=0", nil, 400, "needs its topic")
	f.refuses("/v1/groups/absent/reset?to=end", nil, 409, "no committed offsets")
	f.equal("[3 4]", f.committed("g"))
}

func TestAPipelinesSplitsTopicIsNoLag(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("clicks", 1, 5)
	f.topic("spend.splits", 1, 40)
	f.commit("spend", "clicks", 3)
	f.commit("spend", "spend.splits", 0)
	listed := f.list("/v1/groups").Groups[0]
	f.equal("true 2 2 1", listed.Pipeline, *listed.Lag, *f.group("spend").Lag, len(f.preview("spend", "to=end")["moves"].([]any)))
	f.refuses("/v1/groups/spend/reset?to=end&topic=spend.splits", nil, 409, "stores the pipeline's epoch")
}
