package console_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// fixture is a console on a real log, with a client that is allowed everything.
type fixture struct {
	*consoletest.Server
	t        *testing.T
	client   *client.Client
	producer *client.Producer
}

func start(t *testing.T, o consoletest.Options) fixture {
	t.Parallel()
	f := fixture{Server: consoletest.Start(t, o), t: t}
	f.client = client.New(f.Cluster, client.Options{})
	f.producer = f.client.NewProducer(client.ProducerOptions{BatchBytes: 2 << 10, Compression: "snappy"})
	t.Cleanup(func() { _ = f.producer.Close() })
	return f
}

func (f fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// equal compares the printed values with want.
func (f fixture) equal(want string, values ...any) {
	f.t.Helper()
	if got := strings.TrimSpace(fmt.Sprintln(values...)); got != want {
		f.t.Errorf("got  %.500s\nwant %.500s", got, want)
	}
}

// topic creates a topic and deals records out to its partitions. Record n has time n.
func (f fixture) topic(name string, partitions int32, records int) {
	f.t.Helper()
	f.must(f.client.CreateTopics(f.t.Context(), client.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{"max.message.bytes": "20000000"}}))
	for n := range records {
		f.must(f.producer.Append(name, int32(n)%partitions, int64(n), fmt.Appendf(nil, "k%d", n%100), fmt.Appendf(nil, `{"n":%d}`, n)))
	}
	f.must(f.producer.Flush(f.t.Context()))
}

// put appends a record to partition 0.
func (f fixture) put(topic string, timestampMs int64, key, value []byte, headers ...client.Header) {
	f.t.Helper()
	f.must(f.producer.Append(topic, 0, timestampMs, key, value, headers...))
	f.must(f.producer.Flush(f.t.Context()))
}

// commit sets a group's offsets in partitions 0, 1 and so on.
func (f fixture) commit(group, topic string, offsets ...int64) {
	f.t.Helper()
	all := map[client.TopicPartition]client.Committed{}
	for p, o := range offsets {
		all[client.TopicPartition{Topic: topic, Partition: int32(p)}] = client.Committed{Offset: o, LeaderEpoch: -1}
	}
	f.must(f.client.CommitOffsets(f.t.Context(), client.GroupMeta{Group: group, Generation: -1}, all))
}

// refuses sends a GET, or a POST if there is a body, and expects a problem.
func (f fixture) refuses(path string, body any, status int, detail string) (p api.Problem) {
	f.t.Helper()
	method := "GET"
	if body != nil {
		method = "POST"
	}
	if got := f.Do(method, path, body, &p); got != status || !strings.Contains(p.Detail, detail) {
		f.t.Errorf("%s %s: %d %q, want %d %q", method, path, got, p.Detail, status, detail)
	}
	return p
}

func (f fixture) allowAnna(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	f.t.Helper()
	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: resource, ResourceName: name,
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:anna", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow}}}
	resp, err := req.RequestWith(f.t.Context(), f.Cluster)
	f.must(err)
	f.must(kerr.ErrorForCode(resp.Results[0].ErrorCode))
}

// lists has the fields of all responses that are lists.
type lists struct {
	Topics     []logview.Topic
	Partitions []logview.Partition
	Settings   []logview.Setting
	Groups     []logview.GroupLag
	Users      []logview.User
	ACLs       []logview.ACL
	Enforced   bool
}

func (f fixture) list(path string) (l lists) {
	f.t.Helper()
	f.Get(path, &l)
	return l
}

func TestTopicsAndNodes(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("orders", 2, 5)
	for _, name := range []string{"stock.splits", "spend.splits", "spend.changelog"} {
		f.topic(name, 1, 0)
	}
	f.commit("spend", "spend.splits", 0)
	f.refuses("/v1/topics/absent", nil, 404, "topic absent does not exist")
	f.refuses("/v1/topics/no%20name/settings", nil, 404, "does not exist")

	topics := slices.DeleteFunc(f.list("/v1/topics").Topics, func(t logview.Topic) bool { return t.Internal })
	f.equal("2 orders 2 5 true stock.splits", len(topics), topics[0].Name, topics[0].Partitions, *topics[0].Records, *topics[0].SizeBytes > 0, topics[1].Name)
	p := f.list("/v1/topics/orders").Partitions[1]
	f.equal("online 1 [1] 0 2 true", p.State, p.Leader, p.ISR, *p.Start, *p.End, *p.SizeBytes > 0)
	own := slices.DeleteFunc(f.list("/v1/topics/orders/settings").Settings, func(s logview.Setting) bool { return !s.Overridden })
	f.equal("1 max.message.bytes 20000000", len(own), own[0].Name, *own[0].Value)

	var c logview.Cluster
	f.Get("/v1/nodes", &c)
	f.equal("true up true true", c.Detailed, c.Nodes[0].State, c.Nodes[0].Controller, c.Partitions == len(f.list("/v1/partitions").Partitions))
	f.equal("false", f.list("/v1/acls").Enforced)
}

func TestACLsDecide(t *testing.T) {
	f := start(t, consoletest.Options{Authorize: true})
	f.topic("orders", 1, 5)
	f.topic("refunds", 1, 5)
	f.commit("billing", "orders", 3)
	f.commit("billing", "refunds", 3)
	const reset, record = "/v1/groups/billing/reset", "/v1/topics/orders/partitions/0/records/0"
	rewind := f.preview("billing", "to=start")
	anna := f
	anna.Server = f.As("anna")

	f.equal("[] [] []", anna.list("/v1/topics").Topics, anna.list("/v1/partitions").Partitions, anna.list("/v1/groups").Groups)
	for _, path := range []string{"/v1/topics/orders", "/v1/topics/absent", record, "/v1/groups/billing", "/v1/users", "/v1/acls"} {
		anna.refuses(path, nil, 403, "lacks DESCRIBE on")
	}
	var c logview.Cluster
	anna.Get("/v1/nodes", &c)
	f.equal("false up 0 0", c.Detailed, c.Nodes[0].State, c.Nodes[0].DiskTotalBytes, c.Partitions)

	f.allowAnna(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "orders")
	f.allowAnna(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "billing")
	f.equal("[orders] <nil>", anna.list("/v1/groups").Groups[0].Topics, anna.list("/v1/topics").Topics[0].SizeBytes)
	for _, path := range []string{"/v1/topics/orders/records", record, record + "/value"} {
		anna.refuses(path, nil, 403, "lacks READ on topic orders")
	}
	anna.refuses("/v1/topics/orders/settings", nil, 403, "DESCRIBE_CONFIGS")
	anna.refuses(reset+"?to=start", nil, 403, "lacks READ on group billing")
	anna.refuses(reset, rewind, 403, "lacks READ on group billing")

	f.allowAnna(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "billing")
	f.allowAnna(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "refunds")
	anna.refuses(reset, rewind, 403, "lacks READ on topic orders")
	f.equal("[3 3]", f.committed("billing")) // not even the permitted half

	f.allowAnna(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders")
	f.equal("200 [0 0] 5", anna.Do("POST", reset, rewind, nil), f.committed("billing"), len(anna.page("orders", "").Records))
	f.equal("{ALLOW User:anna * DESCRIBE GROUP billing LITERAL} anna", f.list("/v1/acls").ACLs[0], f.list("/v1/users").Users[0].User)
}
