package console_test

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Every name and row that anna may not see has one of these words. She is taken to have guessed the names with
// "guessed", so an answer can repeat those that her request has. She never sends "private".
var hiddenWords = []string{"private", "guessed"}

// payroll joins anna's topic with another, which holds its results back. Its argument is its name.
const payroll = `pipeline: %s
sources:
  mine: {topic: orders, schema: {n: timestamp}, event_time: {field: n, out_of_order: 0s, idle: never}}
  other: {topic: private-pay, schema: {n: timestamp}, event_time: {field: n, out_of_order: 0s, idle: never}}
  people: {topic: guessed-topic, schema: {who: string}}
operators:
  both: {from: [mine, other], aggregate: {window: {tumbling: 1s}, compute: {rows: count()}}}
  totals: {from: people, aggregate: {by: [who], compute: {rows: count()}}}
sinks:
  counts: {from: both, topic: private-%[1]s-counts}
  totals: {from: totals, topic: private-%[1]s-totals}
  bad: {from: errors, topic: private-%[1]s-errors}
`

var (
	// walkedValues fill the parameters in a route's path. Every combination is requested.
	walkedValues = map[string][]string{
		"{name}":      {"guessed-here", "guessed-elsewhere", "described-here", "described-elsewhere", "absent"},
		"{topic}":     {"orders", "guessed-topic", "guessed-here.splits", "__consumer_offsets", "guessed-topik"},
		"{group}":     {"billing", "modern", "sharing", "idle", "described-here", "guessed-group", "guessed-here"},
		"{node}":      {"sink.totals", "absent"},
		"{table}":     {"totals", "absent"},
		"{key}":       {"absent"},
		"{partition}": {"0"},
		"{offset}":    {"0"},
		"{part}":      {"key", "value"},
	}
	walkedQueries = []string{
		"source=orders", "source=guessed-topic", "source=privat-pay", "source=guessed-here:totals", "source=described-here:totals",
		"source=described-here:absent", "source=*", "sql=" + url.QueryEscape("SELECT * FROM orders, absent"),
		"sql=" + url.QueryEscape(`SELECT * FROM "described-here".totals`), "sql=" + url.QueryEscape("SELECT * FROM information_schema.columns"),
	}
	// walked has the query strings of each GET, and the bodies of each other route.
	walked = map[string][]string{
		"GET /v1/openapi.json":   {""},
		"GET /v1/session":        {""},
		"POST /v1/session":       {`{"user":"guessed-user","password":"wrong"}`},
		"DELETE /v1/session":     {""},
		"GET /v1/health":         {""},
		"GET /v1/query":          walkedQueries,
		"GET /v1/query.json":     walkedQueries[:2],
		"GET /v1/query.csv":      walkedQueries[:2],
		"GET /v1/query.parquet":  walkedQueries[:2],
		"GET /v1/query/pipeline": walkedQueries,
		"GET /v1/query/chart":    walkedQueries,
		"GET /v1/query/names":    {""},
		"GET /v1/events":         {""},

		"GET /v1/pipelines":                             {""},
		"GET /v1/pipelines/{name}":                      {""},
		"POST /v1/pipelines/{name}/pause":               {""},
		"POST /v1/pipelines/{name}/resume":              {""},
		"GET /v1/pipelines/{name}/graph":                {""},
		"GET /v1/pipelines/{name}/results/{node}":       {""},
		"GET /v1/pipelines/{name}/rejected":             {""},
		"GET /v1/pipelines/{name}/outputs":              {""},
		"GET /v1/pipelines/{name}/metrics":              {"table=totals"},
		"GET /v1/pipelines/{name}/tables":               {""},
		"GET /v1/pipelines/{name}/tables/{table}":       {""},
		"GET /v1/pipelines/{name}/tables/{table}/{key}": {""},
		"GET /v1/pipelines/{name}/events":               {"", "results=sink.totals", "rejected=true", "tap=absent"},

		"GET /v1/topics":                                                        {""},
		"GET /v1/topics/{topic}":                                                {""},
		"GET /v1/topics/{topic}/settings":                                       {""},
		"GET /v1/topics/{topic}/records":                                        {"from=start", "from=start&isolation=read_uncommitted"},
		"GET /v1/topics/{topic}/partitions/{partition}/records/{offset}":        {""},
		"GET /v1/topics/{topic}/partitions/{partition}/records/{offset}/{part}": {""},

		"GET /v1/groups":                {"", "topic=orders", "topic=guessed-topic"},
		"GET /v1/groups/{group}":        {""},
		"GET /v1/groups/{group}/reset":  {"to=start", "to=end&topic=guessed-topic"},
		"POST /v1/groups/{group}/reset": {`{"moves":[{"topic":"guessed-topic","partition":0,"new":0}]}`, `{"moves":[{"topic":"orders","partition":0,"prior":1,"new":1}]}`},
		"GET /v1/nodes":                 {""},
		"GET /v1/partitions":            {""},
		"GET /v1/users":                 {""},
		"GET /v1/acls":                  {""},
	}
)

// A group's page named a topic that its visitor could not describe, and so did a pipeline's delays.
func TestNoRouteShowsWhatAUserMayNotSee(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{Authorize: true})
	f.addPrivateThings()
	for _, path := range []string{"/v1/topics", "/v1/health", "/v1/query?source=guessed-topic", "/v1/query?source=described-here:totals"} {
		f.body(path) // fills what the console keeps between requests
	}
	anna := f.As("anna").With("Cache-Control", "max-age=3600")
	f.allowAnna(read, topic, "orders")
	for _, name := range []string{"billing", "modern", "sharing", "idle"} {
		f.allowAnna(read, group, name)
	}
	f.allowAnna(describe, group, "described-here")
	f.allowAnna(describe, group, "described-elsewhere")

	var doc struct{ Paths map[string]map[string]any }
	f.Get("/v1/openapi.json", &doc)
	left := maps.Clone(walked)
	for path, methods := range doc.Paths {
		f.joinNewGroups()
		delete(methods, "parameters")
		for method := range methods {
			method = strings.ToUpper(method)
			if len(walked[method+" "+path]) == 0 {
				t.Errorf("%s %s is not checked: add its requests to walked", method, path)
			}
			delete(left, method+" "+path)
			for _, filled := range fillPath(t, path) {
				for _, input := range walked[method+" "+path] {
					answer := answerOf(anna, method, filled, input)
					if word := hiddenWordIn(answer, filled+input); word != "" && path != "/v1/openapi.json" {
						t.Errorf("%s %s %s shows %q: %.1500s", method, filled, input, word, answer)
					}
				}
			}
		}
	}
	if len(left) > 0 {
		t.Errorf("walked has routes that are not described: %v", slices.Sorted(maps.Keys(left)))
	}

	// The names are there to be found, and anna sees her own.
	f.joinNewGroups()
	for _, path := range []string{"/v1/groups/billing", "/v1/groups/modern", "/v1/groups/sharing", "/v1/groups/idle", "/v1/users", "/v1/acls", "/v1/events", "/v1/query/names", "/v1/pipelines/described-here/tables/totals"} {
		if hiddenWordIn(answerOf(f.Server, "GET", path, ""), "") == "" {
			t.Errorf("%s has nothing to hide", path)
		}
	}
	f.Server = anna
	g := f.group("billing")
	f.equal("map[orders:[0]] 2 1", g.Members[0].Assigned, g.Members[0].Hidden, len(g.Partitions))
	want(t, anna, "/described-here", 200, `"running"`)
}

// addPrivateThings adds topics, rows, groups of each protocol, pipelines, a user and an ACL.
func (f fixture) addPrivateThings() {
	ctx := f.t.Context()
	f.topic("orders", 1, 0)
	f.topic("guessed-topic", 1, 0)
	f.topic("private-pay", 2, 0) // partition 1 stays quiet
	f.put("private-pay", 1, nil, []byte(`{"n":"2020-01-02T00:00:00Z"}`))
	f.put("orders", 1, nil, []byte(`{"n":"2020-01-01T00:00:00Z"}`))
	f.put("orders", 1, nil, []byte(`{"n":"2020-01-02T00:00:00Z"}`))
	f.put("guessed-topic", 1, []byte("private-key"), []byte(`{"who":"private-row"}`))
	f.put("guessed-topic", 1, nil, []byte("private, and no JSON"))
	f.As("private-user")
	f.As("guessed-user")
	f.SetACL(allow, "private-user", read, topic, "private-pay")

	both := []string{"orders", "private-pay"}
	for _, name := range []string{"billing", "idle", "private-group", "guessed-group"} {
		f.commit(name, "orders", 1)
		f.commit(name, "private-pay", 0)
	}
	classic := f.client.NewGroup(client.GroupOptions{Group: "billing", Topics: both})
	f.t.Cleanup(func() { classic.Close(ctx) })
	_, err := classic.Join(ctx)
	f.must(err)
	f.joinNewGroups()

	names := []string{"private-here", "guessed-here", "described-here", "guessed-elsewhere", "described-elsewhere"}
	for _, name := range names {
		if strings.HasSuffix(name, "-here") {
			f.RunBeside(fmt.Sprintf(payroll, name))
		} else {
			f.RunElsewhere(fmt.Sprintf(payroll, name))
		}
	}
	f.RunElsewhere(strings.Replace(failing, "pipeline: failing", "pipeline: private-failure", 1))
	awaitState(f.Server, "private-failure", "failed")
	for _, name := range names {
		f.Until("a delay names the private topic", func() bool {
			var p pipelines.Pipeline
			return f.Do("GET", "/v1/pipelines/"+name, nil, &p) == 200 && strings.Contains(fmt.Sprint(p.Delays), "private-pay")
		})
	}
}

// joinNewGroups gives a consumer group and a share group a member. The members send no heartbeats, so they must join
// again before their sessions end.
func (f fixture) joinNewGroups() {
	ctx, both := f.t.Context(), []string{"orders", "private-pay"}
	modern, err := (&kmsg.ConsumerGroupHeartbeatRequest{Group: "modern", MemberID: "m", RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: both, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}).RequestWith(ctx, f.Cluster)
	f.must(err)
	f.must(kerr.ErrorForCode(modern.ErrorCode))
	sharing, err := (&kmsg.ShareGroupHeartbeatRequest{GroupID: "sharing", MemberID: "m", SubscribedTopicNames: both}).RequestWith(ctx, f.Cluster)
	f.must(err)
	f.must(kerr.ErrorForCode(sharing.ErrorCode))
}

// fillPath returns a route's path with each combination of walkedValues.
func fillPath(t *testing.T, path string) (all []string) {
	from, to := strings.Index(path, "{"), strings.Index(path, "}")+1
	if from < 0 {
		return []string{path}
	}
	if len(walkedValues[path[from:to]]) == 0 {
		t.Errorf("%s is not checked: add %s to walkedValues", path, path[from:to])
	}
	for _, value := range walkedValues[path[from:to]] {
		all = append(all, fillPath(t, path[:from]+value+path[to:])...)
	}
	return all
}

// answerOf returns the headers and the body of a response, or the first event of a stream.
func answerOf(s *consoletest.Server, method, path, input string) string {
	var body any
	switch {
	case input == "":
	case method == "GET":
		path += "?" + input
	default:
		body = input
	}
	if strings.Contains(path, "/events") && s.IsStream(path) {
		events := s.Events(path)
		defer events.Close()
		_, data := events.Next()
		if !strings.Contains(path, "?") {
			return string(data)
		}
		return "private rows are streamed" // each of the queries asks for rows
	}
	resp, got := s.Send(method, path, body)
	return fmt.Sprint(resp.Header, string(got))
}

// hiddenWordIn returns the first hidden word of an answer that is not in a name of the request, or "".
func hiddenWordIn(answer, request string) string {
	for _, name := range []string{"guessed-here", "guessed-elsewhere", "guessed-topic", "guessed-topik", "guessed-group", "guessed-user"} {
		if strings.Contains(request, name) {
			answer = strings.ReplaceAll(answer, name, "")
		}
	}
	if i := slices.IndexFunc(hiddenWords, func(word string) bool { return strings.Contains(answer, word) }); i >= 0 {
		return hiddenWords[i]
	}
	return ""
}
