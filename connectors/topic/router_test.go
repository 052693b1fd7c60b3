package topic

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	_ "github.com/millrace/millrace/operators/builtin"
)

// routedPipeline has a stream and a table of the topic app.in, and a sink with the given settings.
func routedPipeline(sink string) (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", []byte(`
pipeline: p
sources:
  stream: {topic: app.in, schema: {id: int64, kind: string|null}}
operators:
  latest: {from: stream, table: {key: id}}
sinks:
  out: {`+sink+`}
`), dsl.Catalog{})
}

// writeRouted writes rows of id and kind with a new sink, and returns its records and failures. A negative id is retracted.
func writeRouted(t *testing.T, c client.Cluster, settings string, values ...[]any) (records, failures []string) {
	t.Helper()
	g, err := routedPipeline(settings)
	if err != nil {
		t.Fatal(err)
	}
	n := g.Nodes[len(g.Nodes)-1]
	sink, err := n.Sink.Log(connectors.Env{}.WithService(c))
	if err != nil {
		t.Fatal(err)
	}
	b, out := rows(n.Schema, values...), &written{partitions: 1}
	for _, v := range values {
		b.Back = append(b.Back, v[0].(int) < 0)
	}
	if err := sink.Write(b, out, func(row int32, err error) { failures = append(failures, fmt.Sprint(row, ": ", err)) }); err != nil {
		t.Fatal(err)
	}
	return out.records, failures
}

func expectLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// guardedLog returns a log as its administrator and as a user without rights see it.
func guardedLog(t *testing.T) (admin, user client.Cluster) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "user", "user"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	as := func(name string) client.Cluster {
		cl, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(plain.Auth{User: name, Pass: name}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return client.FromKgo(cl)
	}
	return as("admin"), as("user")
}

func TestRowsChooseTopics(t *testing.T) {
	c, _ := guardedLog(t)
	const settings = "from: stream, topic: {name: p., suffix: kind, max_topics: 2}"
	records, failures := writeRouted(t, c, settings, []any{0, "a"}, []any{1, "b"}, []any{2, "a"}, []any{3, nil}, []any{4, ""},
		[]any{5, "a/b"}, []any{6, strings.Repeat("x", 248)}, []any{7, "changelog"}, []any{8, "outbox.x"}, []any{9, "c"})
	expectLines(t, records, `p.a/0 now none {"id":0`, `p.a/0 now none {"id":2`, `p.b/0 now none {"id":1`)
	expectLines(t, failures, "3: the topic's suffix is null or empty", "4: the topic's suffix is null or empty", `5: topic "p.a/b"`, "6: a topic name has at most",
		"7: p.changelog is the name of a pipeline's internal", "8: p.outbox.x is the name", "9: the topic p.c is not created, since 2 topics begin with p.")

	records, failures = writeRouted(t, c, settings, []any{0, "d"}, []any{1, "b"}) // a restart does not raise the limit
	expectLines(t, records, "p.b/0")
	expectLines(t, failures, "0: the topic p.d is not created")
}

func TestRoutedTable(t *testing.T) {
	c, _ := guardedLog(t)
	records, failures := writeRouted(t, c, "from: latest, topic: {name: t-, suffix: kind}", []any{1, "a"}, []any{-1, "a"}, []any{-2, "never"}, []any{-3, nil})
	expectLines(t, records, `t-a/0 now 1 {"id":1`, "t-a/0 now -1 ")
	expectLines(t, failures)
	admin := client.New(c, client.Options{})
	if all, err := admin.ListTopics(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("%d topics, %v; a tombstone must create none", len(all), err)
	}
	if configs, err := admin.TopicConfigs(t.Context(), "t-a"); configs["cleanup.policy"] != "compact" {
		t.Errorf("t-a has %v, %v", configs, err)
	}
}

func TestDeniedTopicFailsItsRows(t *testing.T) {
	admin, user := guardedLog(t)
	req := kmsg.NewPtrCreateACLsRequest()
	for prefix, operations := range map[string][]kmsg.ACLOperation{"t-ok": {kmsg.ACLOperationCreate, kmsg.ACLOperationWrite}, "t-read": {kmsg.ACLOperationRead}} {
		for _, op := range operations {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: prefix,
				ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, Principal: "User:user", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow})
		}
	}
	if _, err := req.RequestWith(t.Context(), admin); err != nil {
		t.Fatal(err)
	}
	if err := client.New(admin, client.Options{}).EnsureTopics(t.Context(), client.TopicSpec{Name: "t-read"}); err != nil {
		t.Fatal(err)
	}
	records, failures := writeRouted(t, user, "from: stream, topic: {name: t-, suffix: kind}", []any{0, "hidden"}, []any{1, "read"}, []any{2, "readnew"}, []any{3, "ok"})
	expectLines(t, records, "t-ok/0")
	expectLines(t, failures, "0: the pipeline may not", "1: the pipeline may not", "--operation create,write --topic t- --pattern prefixed")
}

func TestSuffixIsChecked(t *testing.T) {
	for settings, want := range map[string]string{
		"from: stream, topic: {name: t-, suffix: knd}":         "did you mean kind?",
		"from: stream, topic: {name: t-, suffix: id / 2}":      "must be a string, int64, date or bool",
		"from: stream, topic: {name: __, suffix: kind}":        "cannot begin with _",
		"from: stream, topic: {name: t, max_topics: 5}":        "without suffix",
		"from: latest, topic: {name: t-, suffix: lower(kind)}": "kind, which is not in the table's key",
		"from: latest, topic: {name: app., suffix: id % 4}":    "can choose the topic app.in, which stream reads",
	} {
		g, err := routedPipeline(settings)
		if err == nil {
			err = dsl.Lint(g)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}

// A sink with a topic for each day kept an encoder and its buffers for every day since its start.
func TestDeletedTopicsAreForgotten(t *testing.T) {
	c, _ := guardedLog(t)
	g, err := routedPipeline("from: stream, topic: {name: day-, suffix: id}")
	if err != nil {
		t.Fatal(err)
	}
	n := g.Nodes[len(g.Nodes)-1]
	sink, err := n.Sink.Log(connectors.Env{}.WithService(c))
	if err != nil {
		t.Fatal(err)
	}
	out := &written{partitions: 1}
	for day := range 10 {
		name := fmt.Sprint("day-", day-3)
		req := kmsg.DeleteTopicsRequest{TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
		if _, err := req.RequestWith(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if err := sink.Write(rows(n.Schema, []any{day, "a"}), out, func(_ int32, err error) { t.Error(err) }); err != nil {
			t.Fatal(err)
		}
	}
	if routes := len(sink.(*router).routes); routes != 3 || len(out.records) != 10 {
		t.Errorf("the sink has %d routes and has written %d records, want 3 and 10", routes, len(out.records))
	}
}
