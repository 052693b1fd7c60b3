package httplookup

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors/internal/urltemplate"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/run/pipetest"
	_ "github.com/millrace/millrace/operators/builtin"
)

// pipeline returns a file whose operator has the given keys, and whose test has the given steps.
func pipeline(keys, steps string) (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", fmt.Appendf(nil, `
pipeline: p
sources:
  in: {topic: in, schema: {id: string|null, n: int64|null, tags: [string]}}
operators:
  asked: {from: in, on_error: route, lookup: {%s}}
sinks:
  out: {from: asked, stdout: {}}
  bad: {from: errors, stdout: {}}
tests:
  - {name: t, steps: [%s]}
`, keys, steps), dsl.Catalog{})
}

// run runs the pipeline's test, as `millrace test` does.
func run(t *testing.T, keys, steps string) *pipetest.Report {
	t.Helper()
	g, err := pipeline(keys, steps)
	if err != nil {
		t.Fatal(err)
	}
	report, err := pipetest.Run(t.Context(), g, &g.Tests[0], pipetest.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func pass(t *testing.T, keys, in, expect string) {
	t.Helper()
	if report := run(t, keys, fmt.Sprintf("{in: {in: [%s]}}, {expect: {%s}}", in, expect)); !report.Passed() {
		t.Error(report)
	}
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// echo answers with what it was asked.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, `{"got": %q, "more": {"token": %q}, "unused": 1}`, strings.TrimSpace(fmt.Sprint(r.Method, " ", r.RequestURI, " ", string(body))), r.Header.Get("X-Token"))
}

func TestValuesStayText(t *testing.T) {
	pass(t, `url: "`+serve(t, echo)+`/u/{id}/x?n={n + 1}&id={id}", schema: {got: string}`,
		`{id: "a/b?c=d&e#f %2F+é", n: 1}, {id: "...", n: -2}, {id: "@x:1", n: 0}, {id: null, n: 1}, {id: "..", n: 1}, {id: "", n: 1}, {id: `+strings.Repeat("x", urltemplate.MaxBytes)+`, n: 1}`,
		`out: [
		 {got: "GET /u/a%2Fb%3Fc%3Dd%26e%23f%20%252F%2B%C3%A9/x?n=2&id=a%2Fb%3Fc%3Dd%26e%23f%20%252F%2B%C3%A9"},
		 {got: "GET /u/.../x?n=-1&id=..."}, {got: "GET /u/%40x%3A1/x?n=1&id=%40x%3A1"}, {got: null}],
		 bad: [{cause: "a value in the path of url is . or .., which would name another resource"},
		 {cause: "a value in the path of url is empty, which would name another resource"},
		 {cause: "the url has more than 8192 bytes; send long values in body"}]`)
}

func TestBodyHeadersAndPrefix(t *testing.T) {
	pass(t, `url: "`+serve(t, echo)+`", body: {who: id, tags: tags}, headers: {X-Token: opensesame}, prefix: a_, schema: {got: string, more: {token: string}}`,
		`{id: 'a"', tags: [x]}, {id: null, tags: []}`,
		`out: [{a_got: 'POST / {"who":"a\"","tags":["x"]}', a_more: {token: opensesame}}, {a_got: 'POST / {"who":null,"tags":[]}', a_more: {token: opensesame}}]`)
}

func TestAnswers(t *testing.T) {
	var busy atomic.Int64
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		id := r.URL.Path[1:]
		if status, err := strconv.Atoi(id); err == nil {
			w.Header().Set("Location", "/list")
			w.WriteHeader(status)
		} else if id == "busy" && busy.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		} else if id == "busy" && busy.Load() == 2 {
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusConflict)
		}
		io.WriteString(w, map[string]string{"busy": `{"v": 1}`, "list": "{\n \"v\": 2,\n \"l\": [3]\n}\n", "null": "null", "long": strings.Repeat(" ", 101), "400": "secret"}[id])
	})
	keys := `url: "` + address + `/{id}", schema: {v: int64, l: [int64]}, max_answer: 100`
	pass(t, keys, `{id: busy}, {id: list}, {id: "null"}, {id: "204"}, {id: "404"}, {id: "400"}, {id: "302"}, {id: long}`,
		`out: [{id: busy, v: 1}, {id: list, v: 2, l: [3]}, {id: "null", v: null}, {id: "204", v: null}, {id: "404", v: null}],
		 bad: [{cause: "the service answers 400 Bad Request"}, {cause: "the answer has more than 100 bytes; raise max_answer"},
		 {cause: "the service answers 302 Found, and redirects are not followed; set url to the final address"}]`)
	if report := run(t, keys, `{in: {in: [{id: empty}]}}, {expect: {bad: []}}`); !strings.Contains(report.String(), "the answer does not fit schema") {
		t.Error(report)
	}
}

// A test must end although a run would wait, and Retry-After outlasts it.
func TestOutageFailsATest(t *testing.T) {
	var requests atomic.Int64
	address := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "600")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	report := run(t, `url: "`+address+`/{id}?key=opensesame", schema: {v: int64}`, `{in: {in: [{id: a}]}}, {expect: {out: []}}`)
	if got := fmt.Sprint(report.Stopped); got != "operator asked (lookup): the service answers 503 Service Unavailable" || requests.Load() != 1 {
		t.Errorf("after %d requests: %s", requests.Load(), got)
	}
}

func TestTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	keys := `url: "` + server.URL + `/{id}?key=opensesame", schema: {got: string}`
	pass(t, keys+", tls: {ca: "+strconv.Quote(ca)+"}", `{id: a}`, `out: [{got: "GET /a?key=opensesame"}]`)
	report := run(t, keys, `{in: {in: [{id: a}]}}, {expect: {out: []}}`)
	if got := fmt.Sprint(report.Stopped); !strings.Contains(got, "name the server's authority in tls.ca") || strings.Contains(got, "opensesame") {
		t.Error(got)
	}
}

func TestLoadingMakesNoRequestAndShowsNoSecret(t *testing.T) {
	address := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("a request") })
	g, err := pipeline(`url: "`+address+`/opensesame/{id}", headers: {X-Token: opensesame}, schema: {v: int64}`, "{expect: {out: []}}")
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	fmt.Fprint(&text, dsl.Lint(g))
	for _, format := range []dsl.Format{dsl.Text, dsl.JSON} {
		if err := dsl.Explain(&text, g, format); err != nil {
			t.Fatal(err)
		}
	}
	if got := text.String(); strings.Contains(got, "opensesame") || !strings.Contains(got, "arrival") {
		t.Error(got)
	}
}

func TestMistakes(t *testing.T) {
	const origin = `schema: {v: int64}, url: "http://127.0.0.1:1`
	for keys, want := range map[string]string{
		`schema: {v: int64}, url: "http://{id}/opensesame"`: "cannot come from a row",
		`schema: {v: int64}, url: "{id}"`:                   "cannot come from a row",
		origin + `{id}/opensesame"`:                         "cannot come from a row",
		`schema: {v: int64}, url: "ftp://opensesame/"`:      "must begin with http",
		origin + `/opensesame/{id"`:                         "a brace without its partner",
		origin + `/open sesame/{id}"`:                       "must be escaped",
		origin + `/?opensesame=%{id}"`:                      "must be escaped",
		origin + `/../{id}"`:                                "has a segment . or ..",
		origin + `/opensesame/{idd}"`:                       "did you mean id?",
		origin + `/{}"`:                                     "p.yaml:6:",
		origin + `/{tags}"`:                                 "a value in url cannot be [string]",
		origin + `/", method: GET, body: {a: id}`:           "GET has no body",
		origin + `/", headers: {host: opensesame}`:          "the lookup sets the header host itself",
		origin + `/", tls: {ca: x}`:                         "tls needs a url that begins with https://",
		`url: "http://127.0.0.1:1", schema: {v: int}`:       "did you mean int64?",
		`url: "http://127.0.0.1:1", schema: {}`:             "at least one column",
		`url: "http://127.0.0.1:1", schema: {id: string}`:   "set prefix",
	} {
		if _, err := pipeline(keys, "{expect: {out: []}}"); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "sesame") {
			t.Errorf("%s: %v", keys, err)
		}
	}
}
