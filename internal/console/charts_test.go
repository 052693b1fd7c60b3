package console_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	direct "github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
)

// hourly is a table of windows, which a test writes in its pipeline's place.
type hourly struct {
	fixture
	sink outputs.Sink
}

func startHourly(t *testing.T, o consoletest.Options) *hourly {
	f, _ := startQueries(t, o)
	f.topic("shop.pipeline-status", 1, 0)
	f.topic("hours", 1, 0)
	h := &hourly{f, outputs.Sink{Name: "hours", Topic: "hours", Table: true}}
	h.sink.Format = "json"
	h.sink.Columns = []outputs.Column{{Name: "at", Type: "timestamp"}, {Name: "n", Type: "int64"}}
	h.sink.Time, h.sink.Key = "at", []string{"at"}
	h.sink.Windows = "open"
	h.describe()
	return h
}

func (h *hourly) describe() {
	all := outputs.None("shop")
	all.Sinks = []outputs.Sink{h.sink}
	value, err := all.Encode()
	h.must(err)
	h.put("shop.pipeline-status", 0, []byte(outputs.Key), value)
}

func hour(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }

// set writes the row of an hour, or a tombstone if n is 0.
func (h *hourly) set(at, n int) {
	key := question.TimeText(hour(at))
	var value []byte
	if n != 0 {
		value = fmt.Appendf(nil, map[string]string{"json": `{"at":%q,"n":%d}`, "csv": "%s,%d,7"}[h.sink.Format], key, n)
	}
	h.put("hours", hour(at).UnixMilli(), []byte(key), value)
}

func (h *hourly) mark() outputs.Mark {
	m, err := outputs.MarkEnd(h.t.Context(), h.client, "hours")
	h.must(err)
	return *m
}

// compare checks rows and notes against a query that reads the log itself, and returns how many records the console's has read.
func (h *hourly) compare(parameters ...string) int64 {
	h.t.Helper()
	path := ask("", "shop:hours", parameters...)
	var got struct {
		Rows   any
		Notes  []string
		Counts struct{ Read int64 }
	}
	h.Get(path, &got)
	address, err := url.Parse(path)
	h.must(err)
	q, err := question.ParseValues(address.Query())
	h.must(err)
	plan, err := direct.Topic(h.t.Context(), q, direct.Env{Cluster: h.Cluster})
	h.must(err)
	var text bytes.Buffer
	summary, err := plan.Run(h.t.Context(), direct.NewWriter(&text, "array", false, nil))
	h.must(err)
	var rows any
	h.must(json.Unmarshal(text.Bytes(), &rows))
	h.equal(fmt.Sprint(rows, summary.Notes), got.Rows, got.Notes)
	return got.Counts.Read
}

// A chart read all that had ever been written to its table, and failed for good once that passed the limit.
func TestChartReadsOnlyTheRowsOfItsTable(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	for n := range 30 {
		h.set(n%3, n+1)
	}
	h.equal("30", h.compare("records=true"))
	h.Console.QueryLimits().Records = 3
	h.equal("3", h.compare())
}

func TestChartEqualsAFreshQuery(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	for i, change := range []func(){
		func() { h.set(2, 0) },
		func() { h.must(h.client.DeleteRecords(t.Context(), client.TopicPartition{Topic: "hours"}, 2)) },
		func() {
			m := h.mark()
			m.From, m.Column = new(hour(3).UnixMicro()), "at"
			h.sink.Rewinds = []outputs.Mark{m}
		},
		func() {
			h.sink.Versions = []outputs.Version{{Until: h.mark(), Encoding: h.sink.Encoding}}
			h.sink.Format = "csv"
			h.sink.Columns = append(h.sink.Columns, outputs.Column{Name: "added", Type: "int64"})
		},
		func() {
			h.sink.Losses = []outputs.SinkLoss{{Loss: outputs.Loss{Operator: "hourly", Cause: "its state was dropped"}}}
		},
		func() { h.sink.Since = new(h.mark()) },
		func() { h.sink.Table, h.sink.Key = false, nil },
	} {
		for at := range 4 {
			h.set(i+at, i+1)
		}
		h.compare()
		change()
		h.describe()
		h.compare()
		h.compare("from="+question.TimeText(hour(2)), "compute=n: sum(n)")
	}
}

func TestChartOfATableThatIsNotHeld(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	for n := range 30 {
		h.set(n%3, n+1)
	}
	h.equal("3", h.compare())
	h.must(h.client.GrowTopic(t.Context(), "hours", 7))
	h.equal("30", h.compare())
}

func TestChartOfATableWithOutdatedRecords(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	h.set(0, 1)
	h.set(0, 2)
	h.equal("1", h.compare())
	for key, value := range outputs.OutdatedRecords("hours", "hours", 1, h.mark(), []connector.ProvisionalRows{{Hash: 1, Count: 1}}) {
		h.put("shop.pipeline-status", 0, []byte(key), value)
	}
	h.equal("2", h.compare())
}

// Of 50 equal queries at once, 16 got 429.
func TestEqualQueriesShareARun(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	h.set(0, 1)
	h.Console.QueryLimits().UnsentBytes = 20 << 20
	for _, size := range []int{1, 1_100_000} { // in memory, and in a file
		var viewers sync.WaitGroup
		for range 50 {
			viewers.Go(func() {
				resp, body := h.Send("GET", ask(".csv", "shop:hours", fmt.Sprintf(`select=a: repeat("x", %d), b: repeat("x", %d)`, size/2, size-size/2)), nil)
				h.equal(fmt.Sprint(200, size), resp.StatusCode, bytes.Count(body, []byte("x")))
			})
		}
		viewers.Wait()
	}
}

func TestAnswerIsOlderOnlyIfTheRequestAcceptsThat(t *testing.T) {
	h := startHourly(t, consoletest.Options{})
	path, n := ask(".csv", "shop:hours", "select=n"), 0
	h.Until("a dashboard gets the answer from before a change", func() bool {
		n += 2
		h.set(0, n)
		before := h.body(path)
		h.set(0, n+1)
		return h.as(h.With("Cache-Control", "max-age=5")).body(path) == before
	})
	h.equal(fmt.Sprint("n\n", n+1), h.body(path))
}

// shares waits until another visitor gets f's answer to a query.
func (f fixture) shares(path string, other fixture) {
	f.t.Helper()
	f.Until("the answer is shared", func() bool {
		want := f.body(path)
		resp, body := other.With("Cache-Control", "max-age=5").Send("GET", path, nil)
		return resp.Header.Get("Age") != "" && string(body) == want
	})
}

func TestAnswersAreSharedOnlyWithinRights(t *testing.T) {
	h := startHourly(t, consoletest.Options{Authorize: true})
	h.set(0, 1)
	chart := ask("", "shop:hours")
	for user, revoked := range map[string]string{"anna": "hours", "ben": "shop.pipeline-status"} {
		viewer := h.as(h.As(user).With("Cache-Control", "max-age=5"))
		for _, name := range []string{"shop.pipeline-status", "hours"} {
			h.SetACL(kmsg.ACLPermissionTypeAllow, user, describe, topic, name)
			h.body(chart)
			viewer.refuses(chart, nil, 403, name)
			h.SetACL(kmsg.ACLPermissionTypeAllow, user, read, topic, name)
		}
		h.shares(chart, viewer)
		h.equal("true", strings.Contains(h.body(ask("", "hours")), `"n":1`))
		viewer.refuses(ask("", "hours"), nil, 403, "describe_configs")
		h.SetACL(kmsg.ACLPermissionTypeDeny, user, read, topic, revoked)
		viewer.refuses(chart, nil, 403, revoked)
	}
}
