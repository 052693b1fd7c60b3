package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/kafka/client"
)

const shop = `pipeline: shop
sources:
  orders:
    topic: orders
    schema: {at: timestamp, city: string, n: int64}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  known:
    from: orders
    filter: city != "${CITY}"
  totals:
    from: known
    aggregate:
      by: [city]
      window: {tumbling: 1m, lateness: 0s}
      compute: {total: sum(n)}
sinks:
  totals: {from: totals, topic: totals}
  bad: {from: errors, stdout: {}}
`

const failing = `pipeline: failing
sources:
  words: {generate: {rows: 1, fields: [{name: word, kind: choice, values: ["private ${WORD}"]}]}}
operators:
  numbers: {from: words, set: {n: int(word)}}
sinks:
  out: {from: numbers, stdout: {}}
`

const (
	allow, deny    = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	read, describe = kmsg.ACLOperationRead, kmsg.ACLOperationDescribe
	topic, group   = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup
)

func order(minute int, n int64) string {
	return fmt.Sprintf(`{"at":"2020-01-01T00:%02d:00Z","city":"Lima","n":%d}`, minute, n)
}

func produce(t *testing.T, s *consoletest.Server, values ...string) {
	t.Helper()
	c := client.New(s.Cluster, client.Options{})
	if err := c.EnsureTopics(t.Context(), client.TopicSpec{Name: "orders", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, v := range values {
		if err := p.Append("orders", 0, time.Now().UnixMilli(), nil, []byte(v)); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// startShop returns once a window has closed, a row has come late and two have failed.
func startShop(t *testing.T) (s *consoletest.Server, stop func()) {
	t.Parallel()
	s = consoletest.Start(t, consoletest.Options{Authorize: true})
	produce(t, s, "\xff\xfe", "not "+consoletest.Secret, order(0, 1<<53+1), order(2, 5), order(0, 7))
	stop = s.Run(shop)
	s.Until("a result is committed", func() bool {
		var rows pipelines.Rows
		s.Get("/v1/pipelines/shop/results/sink.totals", &rows)
		return len(rows.Rows) > 0
	})
	return s, stop
}

// want checks the status and parts of a response, and that it has no secret. A part after ! must be absent.
func want(t *testing.T, s *consoletest.Server, path string, status int, parts ...string) {
	t.Helper()
	resp, body := s.Send(http.MethodGet, "/v1/pipelines"+path, nil)
	if resp.StatusCode != status {
		t.Fatalf("%s: status %d, want %d: %s", path, resp.StatusCode, status, body)
	}
	for _, part := range append(parts, "!"+consoletest.Secret) {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(string(body), text) == absent {
			t.Errorf("%s: want %s in %s", path, part, body)
		}
	}
}

func wantEnd(t *testing.T, events *consoletest.Events, reason string) {
	t.Helper()
	var end api.End
	if events.Await("end", &end); end.Reason != reason {
		t.Errorf("the stream ended with %+v, want %s", end, reason)
	}
}

func awaitFailure(s *consoletest.Server) {
	s.Until("the pipeline has failed", func() bool {
		var p pipelines.Pipeline
		s.Get("/v1/pipelines/failing", &p)
		return p.State == "failed"
	})
}

func TestAStoppedPipelineStaysVisible(t *testing.T) {
	s, stop := startShop(t)
	want(t, s, "", 200, `"state":"running"`, `"local":true`, `!"local":false`, `!"nodes"`, `!"rows_in_per_second":0,`)
	stop()
	want(t, s, "/shop", 200, `"state":"stopped"`, `"late":1,"errors":2`, `"watermark":"2020-01-01T00:0`, `"last_commit"`,
		`"history":[{`, `"state_bytes"`, `{"id":"orders~known","rows":3,"rows_per_second":0}`, `{"id":"errors.errors~sink.bad","rows":3,`)
	want(t, s, "/shop/graph", 200, `"line":8,"yaml":"known:\n  from: orders\n  filter: city != \"${CITY}\""`,
		`{"field":"total","text":"sum(n)","line":16}`, `{"name":"city","type":"string"}`, `"from":"totals","to":"sink.totals"`, `"verb":"topic","topic":"orders"`, `{"id":"errors",`)
	want(t, s, "/shop/results/totals", 200, `"Lima"`, "9007199254740993")
	want(t, s, "/shop/rejected", 200, `"offset":"0","record":"//4=","encoding":"base64"`, `"record":"not ${CITY}","encoding":"text","truncated":false`,
		`"kind":"late","node":"totals"`, `"source":"orders","position":"orders/0:4","topic":"orders","partition":0,"offset":"4"`, `"decoded":true`)

	want(t, s, "/other", 404, "unknown pipeline")
	want(t, s, "/other/events", 404, "unknown pipeline")
	want(t, s, "/shop/results/known", 404, "choose a sink")
	want(t, s, "/shop/events?tap=x", 404, "has no edge")
	want(t, s, "/shop/events?rejected=maybe", 400, "true or false")
}

func TestEventsBringEachRowOnce(t *testing.T) {
	s, stop := startShop(t)
	events := s.Events("/v1/pipelines/shop/events?tap=orders~known&results=totals&rejected=true")
	produce(t, s, "{", order(4, 1))
	counts, state := map[string]int{}, ""
	next := func() string {
		var v struct {
			Rows  []any
			State string
		}
		name, data := events.Next()
		if err := json.Unmarshal(data, &v); err != nil {
			t.Fatal(err)
		}
		if counts[name] += len(v.Rows); name == "pipeline" {
			state = v.State
		}
		return name
	}
	for counts["results"] < 2 {
		next()
	}
	stop()
	s.Console.Close()
	for next() != "end" {
	}
	if counts["tap"] != 1 || counts["results"] != 2 || counts["rejected"] != 4 || state != "stopped" {
		t.Errorf("rows by event are %v, and the last state is %s", counts, state)
	}
}

func TestRowsNeedTheRightToReadEveryTopic(t *testing.T) {
	s, _ := startShop(t)
	alice := s.As("alice")
	want(t, alice, "", 200, `{"pipelines":[]}`)
	want(t, alice, "/shop", 403, "describe on group shop")
	want(t, s.As("millrace-engine"), "/shop", 403)

	s.SetACL(allow, "alice", describe, group, "shop")
	s.SetACL(allow, "alice", read, topic, "orders")
	want(t, alice, "/shop", 200, `"errors":2`, "!last_error")
	for _, path := range []string{"graph", "results/totals", "rejected", "events?tap=orders~known", "events?results=totals", "events?rejected=true"} {
		want(t, alice, "/shop/"+path, 403, "needs read", "!totals")
	}

	s.SetACL(allow, "alice", read, topic, "totals")
	want(t, alice, "/shop", 200, "last_error")
	events := alice.Events("/v1/pipelines/shop/events?results=totals")
	events.Await("results", new(any))
	s.SetACL(deny, "alice", read, topic, "orders")
	wantEnd(t, events, "error")
}

func TestAFailedPipelineShowsItsCause(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	s.Run(failing)
	awaitFailure(s)
	want(t, s, "", 200, `"error":`, "private", `"ended"`)
	want(t, s, "/failing/rejected", 200, `"node":"numbers"`, "private")

	alice := s.As("alice")
	s.SetACL(allow, "alice", describe, group, "failing")
	want(t, alice, "/failing", 200, `"failed"`, "!private")
	want(t, alice, "/failing/rejected", 403)
	s.SetACL(allow, "alice", read, topic, "failing.splits")
	want(t, alice, "/failing/rejected", 200, "private")
}

func TestAPipelineThatRunsElsewhere(t *testing.T) {
	s, stop := startShop(t)
	events := s.Events("/v1/pipelines/shop/events")
	stop()
	s.Run(failing) // now only the log knows shop
	wantEnd(t, events, "restart")
	produce(t, s, order(3, 1), order(3, 1))
	want(t, s, "", 200, `"name":"shop","local":false`, "!warning")
	want(t, s, "/shop", 200, `"lag_rows":2`, `"watermark":"2020-01-01T00:0`, `"last_commit"`, `!"epoch":0`)
	want(t, s, "/shop/graph", 404, "does not run in this process")
	want(t, s.As("alice"), "/shop", 404)
}

func TestKeptRowsAreReadWithTheCallersRights(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	produce(t, s, "private", order(2, 5), order(0, 7))
	stop := s.Run(strings.Replace(shop, "bad: {from: errors, stdout: {}}", "bad: {from: errors, topic: bad}\n  slow: {from: totals.late, topic: slow}", 1))
	s.Until("the rows are committed", func() bool {
		var p pipelines.Pipeline
		s.Get("/v1/pipelines/shop", &p)
		return p.RowsIn != nil && *p.RowsIn == 3
	})
	stop()
	s.Run(failing) // now only the log knows shop
	want(t, s, "/shop/rejected", 200, `"kept_in":"bad","kind":"error","node":"orders"`, `"record":"private"`, `"kept_in":"slow","kind":"late","node":"totals"`, "!missing")
	want(t, s, "/shop/rejected", 200, "its record does not have the watermark", `!"watermark"`)
	want(t, s, "/other/rejected", 404)

	alice := s.As("alice")
	want(t, alice, "/shop/rejected", 403)
	s.SetACL(allow, "alice", describe, group, "shop")
	s.SetACL(allow, "alice", describe, topic, "orders")
	s.SetACL(allow, "alice", read, topic, "shop.pipeline-status")
	want(t, alice, "/shop", 200, `"rows_in":3`, `"errors":1`, "!causes")
	want(t, alice, "/shop/rejected", 200, `"rows":[]`, "may not read", "!bad")
	s.SetACL(allow, "alice", read, topic, "slow")
	want(t, alice, "/shop/rejected", 200, `"kept_in":"slow"`, "!private")
}
