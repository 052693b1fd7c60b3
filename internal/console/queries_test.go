package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/slots"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/schemas/registryclient"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// registerFunctions makes the test a program with functions of its own.
func registerFunctions() {
	for name, fn := range map[string]func(int64) bool{
		"chatty": func(n int64) bool { fmt.Println("looking at", n); return n == 1 },
		"exits":  func(int64) bool { os.Exit(3); return true },
		"fills":  fill,
		"hangs":  func(int64) bool { _, _ = os.CreateTemp("", "hanging"); select {} },
	} {
		if err := expr.Register(name, "", fn); err != nil {
			panic(err)
		}
	}
}

// fill reserves more memory than a query can have, without touching it.
func fill(int64) bool {
	reserved := make([]byte, 8<<30)
	defer runtime.KeepAlive(reserved)
	select {}
}

// startQueries returns a console with one slot and the topic t, and the directory of its queries.
func startQueries(t *testing.T, o consoletest.Options) (f fixture, dir string) {
	dir = t.TempDir()
	t.Cleanup(func() {
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("the queries have left %v", left)
		}
	})
	const memoryBytes = 4 << 30 // the race detector takes several times what a query does
	o.Queries = console.Queries{Slots: 1, Timeout: time.Hour, MemoryBytes: memoryBytes, Dir: dir, Logger: slog.New(slog.DiscardHandler)}
	f = start(t, o)
	f.topic("t", 2, 5)
	return f, dir
}

// ask returns the path of a query. Each parameter is NAME=VALUE, not yet encoded.
func ask(extension, source string, parameters ...string) string {
	values := url.Values{"source": {source}}
	for _, p := range parameters {
		name, value, _ := strings.Cut(p, "=")
		values.Add(name, value)
	}
	return "/v1/query" + extension + "?" + values.Encode()
}

func (f fixture) body(path string) string {
	f.t.Helper()
	_, body := f.Send("GET", path, nil)
	return string(body)
}

func (f fixture) as(caller *consoletest.Server) fixture {
	f.Server = caller
	return f
}

func TestQueryAnswerHasItsRange(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	var plain, windowed struct{ Range any }
	f.Get(ask("", "t"), &plain)
	f.equal("map[]", plain.Range)
	f.Get(ask("", "t", `time=timestamp("2020-01-02")`, "skew=unlimited", "window=200y", "from=2020-01-01"), &windowed)
	f.equal("map[cut:[1970-01-01T00:00:00Z] from:2020-01-01T00:00:00Z open_from:1970-01-01T00:00:00Z]", windowed.Range)
}

// A sink of the last hour looked like one of all time.
func TestQueryAnswerHasThePipelinesRange(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.RunElsewhere(`pipeline: p
sources:
  t: {topic: t, schema: {n: int64, at: timestamp|null}}
operators:
  recent: {from: t, filter: 'at > now() - duration("1h")'}
  total: {from: recent, aggregate: {compute: {n: sum(n)}}}
sinks:
  out: {from: total, topic: total}
`)
	f.Until("the sink is known", func() bool { return f.Do("GET", ask("", "p:out"), nil, nil) == 200 })
	var answer struct{ Range any }
	f.Get(ask("", "p:out"), &answer)
	f.equal("map[by_clock:true]", answer.Range)
}

func TestQueryAnswers(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	var answer struct{ Rows, Columns, Counts any }
	f.Get(ask("", "t", "where=chatty(n)", "compute=rows: count()"), &answer)
	f.equal("{[map[rows:1]] [map[name:rows type:int64]] map[read:5 rows:1 skipped:0]}", answer)

	text := []string{"limit=1", `select=a: "=1+1"`, `select=b: "${TMPDIR}"`}
	f.equal("a,b\n\"'=1+1\",${TMPDIR}", f.body(ask(".csv", "t", text...)))
	f.equal("a,b\n=1+1,${TMPDIR}", f.body(ask(".csv", "t", append(text, "formulas=keep")...)))

	resp, body := f.With("Range", "bytes=0-0").Send("GET", ask(".json", "t", "where=n > 9"), nil)
	var notes []string
	f.must(json.Unmarshal([]byte(resp.Header.Get("Millrace-Notes")), &notes))
	f.equal("200 true []", resp.StatusCode, len(notes) > 0, string(body))

	resp, _ = f.Send("HEAD", ask(".parquet", "t", "where=exits(n)"), nil)
	f.equal("200 -1 attachment; filename=t.parquet", resp.StatusCode, resp.ContentLength, resp.Header.Get("Content-Disposition"))
}

// A value that the sample had missed failed a large answer, although none of it had been sent.
func TestQueryCorrectsItsGuess(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.topic("prices", 1, 20000)
	f.put("prices", 0, nil, []byte(`{"n":0.5}`))
	for range 2000 {
		f.must(f.producer.Append("prices", 0, 0, nil, []byte(`{"n":1}`)))
	}
	f.must(f.producer.Flush(t.Context()))
	body := f.body(ask(".csv", "prices", `select=n, text: repeat("x", 300)`))
	f.equal("22002 true", strings.Count(body, "\n"), strings.Contains(body, "\n0.5,"))
}

// The parameters of the format become part of a source's declaration, where other keys name files and addresses.
func TestQueryTakesItsFormatAsData(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.topic("text", 1, 0)
	f.put("text", 0, nil, []byte("a:${TMPDIR}"))
	csv := func(more ...string) string {
		return ask(".csv", "text", append(more, "header=false", "delimiter=:")...)
	}
	f.equal("column1,column2\na,${TMPDIR}", f.body(csv()))
	f.equal("column1,column2\na,", f.body(csv("input-option=nulls=${TMPDIR}")))
	f.equal("line\na:${TMPDIR}", f.body(ask(".csv", "text", "input-format=lines")))
	f.refuses(ask("", "text", "input-format=protobuf"), nil, 400, "not csv, json or lines")
	for _, name := range []string{"schema", "file", "path", "registry", "url"} {
		f.refuses(csv("input-option="+name+"=openapi.json"), nil, 400, "not NAME=VALUE")
	}
	for _, name := range []string{"comment", "decimal", "encoding", "extra_field", "missing_columns", "null_padding", "nulls", "quotes", "time_format"} {
		for _, value := range []string{"x\"]\nfile: {path: openapi.json}\n#", "${UNSET}"} {
			resp, body := f.Send("GET", csv("input-option="+name+"="+value), nil)
			refused := resp.StatusCode/100 == 4 && !strings.Contains(string(body), "variable")
			if !refused && string(body) != "column1,column2\na,${TMPDIR}\n" {
				t.Errorf("%s=%q gives %d %s", name, value, resp.StatusCode, body)
			}
		}
	}
}

func TestQueryMistakes(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	p := f.refuses(ask("", "t", "where=nn > 1"), nil, 400, "^")
	f.equal("invalid_query where", p.Code, p.Parameter)
	f.refuses(ask("", "t", "formulas=no"), nil, 400, "escape or keep")
	f.refuses("/v1/query?source=t&where=%zz", nil, 400, "percent-encode")
	for _, name := range []string{"format", "node", "out", "follow", "lookup"} {
		f.refuses(ask("", "t", name+"=x"), nil, 400, name)
	}
	f.refuses(ask("", "openapi.json"), nil, 404, "openapi.json") // a file in the working directory
	f.refuses(ask("", "./openapi.json"), nil, 400, "topic")
	f.equal("bad_row", f.refuses(ask(".csv", "t", "select=x: 7 % n"), nil, 422, "skip-errors").Code)
	f.refuses(ask("", "t", "where=exits(n)"), nil, 500, "exit status 3")
}

func TestQueryLimits(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	limits := f.Console.QueryLimits()
	for _, c := range []struct {
		limit  *int64
		status int
		detail string
	}{
		{&limits.Records, 422, "4 records"},
		{&limits.Rows, 422, "rows"},
		{&limits.AnswerBytes, 422, "select fewer columns"},
		{&limits.UnsentBytes, 429, "being downloaded"},
	} {
		before := *c.limit
		*c.limit = 4
		f.refuses(ask(".csv", "t"), nil, c.status, c.detail)
		*c.limit = before
	}
	estimates := func(compute string) bool {
		return strings.Contains(f.body(ask("", "t", "compute="+compute)), "are estimates")
	}
	f.equal("false", estimates("median(n)"))
	limits.Records = 100
	f.equal("true false", estimates("median(n)"), estimates("exact_percentile(n, 50)"))

	limits.Timeout = 50 * time.Millisecond
	f.refuses(ask("", "t", "where=hangs(n)"), nil, 504, "--query-timeout")
}

func TestProcessStaysUntilAQueryEndsIt(t *testing.T) {
	f, dir := startQueries(t, consoletest.Options{})
	process := func() string { // each has a directory
		f.equal("n\n5", f.body(ask(".csv", "t", "compute=n: count()")))
		entries, err := os.ReadDir(dir)
		f.must(err)
		f.equal("1", len(entries))
		return entries[0].Name()
	}
	first := process()
	f.refuses(ask("", "t", "where=nn > 1"), nil, 400, "^")
	f.equal(first, process())
	f.refuses(ask("", "t", "where=fills(n)"), nil, 422, "shorten the range with from, aggregate the topic in a pipeline and query its sink, compute smaller values or fewer groups, raise --query-memory")
	f.equal("false", process() == first)
}

func TestQueriesWaitAndAreEnded(t *testing.T) {
	f, dir := startQueries(t, consoletest.Options{})
	statuses := make(chan int, slots.MaxWaiting+2)
	send := func(ctx context.Context, limit int) { // equal queries would share a slot
		req, _ := http.NewRequestWithContext(ctx, "GET", f.URL+ask("", "t", "where=hangs(n)", fmt.Sprint("limit=", limit)), nil)
		if resp, err := http.DefaultClient.Do(req); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			statuses <- resp.StatusCode
		}
	}
	var files []string
	hanging := func() bool {
		files, _ = filepath.Glob(filepath.Join(dir, "*", "hanging*"))
		return len(files) > 0
	}
	first, disconnect := context.WithCancel(t.Context())
	go send(first, 1)
	f.Until("a query runs", hanging)
	for i := range slots.MaxWaiting + 1 {
		go send(t.Context(), 2+i)
	}
	f.equal("429", testwait.Receive(t, "the refusal of one query", statuses))

	old := filepath.Dir(files[0])
	disconnect()
	f.Until("the next query has replaced it", func() bool {
		_, err := os.Stat(old)
		return err != nil && hanging()
	})
	f.Console.Close()
	for range slots.MaxWaiting {
		f.equal("503", testwait.Receive(t, "the end of a waiting query", statuses))
	}
}

const sums = `pipeline: sums
sources:
  t: {topic: t, schema: {n: int64}}
operators:
  total: {from: t, aggregate: {compute: {n: sum(n)}}}
sinks:
  table: {from: total, topic: total}
  stream: {from: t, topic: copy}
`

func TestQueryRights(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{Authorize: true})
	stop := f.Run(sums)
	total := ask(".csv", "sums:total")
	app := f.as(f.With("Authorization", "Bearer "+consoletest.ReadToken))
	f.Until("the token reads the total", func() bool { return app.body(total) == "n\n10\n" })
	stop()
	for _, path := range []string{ask("", "t"), ask("", "total"), ask("", "sums:stream"), ask("", "sums:t"), ask("", "other:total"),
		total + "&records=true", total + "&schema=n:bool", total + "&skew=1s"} {
		app.refuses(path, nil, 403, "only reads tables")
	}

	anna := f.as(f.As("anna"))
	f.allowAnna(describe, topic, "t")
	anna.refuses(ask("", "t"), nil, 403, "read")
	f.allowAnna(read, topic, "total")
	anna.refuses(ask("", "total"), nil, 403, "describe_configs")
	f.equal("n\n10", anna.body(ask(".csv", "total", "compute=n: max(n)", "records=true")))
	anna.refuses(total, nil, 403, "sums.pipeline-status")
	f.allowAnna(read, topic, "sums.pipeline-status")
	f.equal("n\n10", anna.body(total))
	anna.refuses(ask("", "sums:stream"), nil, 403, "copy")

	// The status topic cannot lead a token to another topic.
	for _, r := range f.page("sums.pipeline-status", "key=outputs").Records {
		f.put("sums.pipeline-status", time.Now().UnixMilli(), []byte("outputs"), []byte(strings.ReplaceAll(r.Value.Data, `"topic":"total"`, `"topic":"t"`)))
	}
	app.refuses(total, nil, 403, "read topic t with this token")
}

type noSchemas struct{ codec.Registry }

func (noSchemas) Schema(context.Context, codec.SchemaID) (*codec.Schema, error) {
	return nil, &codec.SetupError{Problem: "not allowed"}
}

func TestQueryOfRegisteredSchema(t *testing.T) {
	var schemas *registry.Registry
	var refusing atomic.Bool
	clientOf := func(caller client.Cluster) codec.Registry {
		c, _ := registryclient.New(registryclient.Options{URL: "http://built-in/", Transport: schemas.Transport(caller)})
		if refusing.Load() {
			return noSchemas{c}
		}
		return c
	}
	f, _ := startQueries(t, consoletest.Options{Authorize: true, Registry: clientOf})
	schemas = registry.New(f.Cluster, nil)
	_, err := clientOf(nil).Register(t.Context(), "people-value", "PROTOBUF", `syntax = "proto3"; message M { string name = 1; }`)
	f.must(err)
	f.topic("people", 1, 0)
	f.put("people", 0, nil, []byte("\x00\x00\x00\x00\x01\x00\x0a\x03ada"))
	f.allowAnna(read, topic, "people")
	anna, people := f.as(f.As("anna")), ask(".csv", "people")
	f.equal("name\nada", anna.body(people))

	// An answer is not shared with a visitor who cannot get its schema.
	f.shares(people, f)
	ben := f.as(f.As("ben").With("Cache-Control", "max-age=5"))
	f.SetACL(kmsg.ACLPermissionTypeAllow, "ben", read, topic, "people")
	refusing.Store(true)
	f.equal("false", strings.Contains(ben.body(people), "name\nada"))
}
