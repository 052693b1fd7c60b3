package httpsource

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

const numbers = "schema: {n: int64}"

func parse(keys string) (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", []byte("pipeline: p\nsources:\n  s: {"+keys+"}\nsinks:\n  o: {from: s, stdout: {}}\n"), dsl.Catalog{})
}

// planOf returns the plan of a source with the given keys.
func planOf(t testing.TB, format string, args ...any) *connectors.SourcePlan {
	t.Helper()
	g, err := parse(fmt.Sprintf(format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return g.Nodes[0].Source
}

func serveURL(t testing.TB, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// journal collects what a source logs.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func (j *journal) env() connectors.Env {
	return connectors.Env{Node: "s", Logger: slog.New(slog.NewTextHandler(j, nil))}
}

// describe shows records as "value part=value", separated by " | ".
func describe(records []connectors.IntakeRecord) string {
	var all []string
	for _, r := range records {
		text := string(r.Head) + string(r.Value)
		for _, p := range r.Parts {
			text += fmt.Sprintf(" %s=%s", p.Name, p.Value)
		}
		all = append(all, text)
	}
	return strings.Join(all, " | ")
}

func wantSetupError(t *testing.T, err error, text string) {
	t.Helper()
	if _, ok := errors.AsType[*connectors.SetupError](err); !ok || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want a SetupError with %q and no secret", err, text)
	}
}

func TestPlanRefuses(t *testing.T) {
	for keys, want := range map[string]string{
		`http_server: ":8080"`: "needs tls",
		`http_server: {listen: "192.0.2.1:80", token: hunter2}`:       "needs tls",
		`http_server: {listen: "0.0.0.0:80", tls: {cert: c, key: k}}`: "a token or secret",
		`http_server: "8080"`:                                                    "host:port",
		`http_server: {listen: "127.0.0.1:0", path: events}`:                     "begin with /",
		`http_server: {listen: "127.0.0.1:0", token: ""}`:                        "empty token",
		`http_server: {listen: "127.0.0.1:0", signature_header: X}`:              "needs secret",
		`http_server: {listen: "127.0.0.1:0", secret: "whsec_hunter2!"}`:         "Base64",
		`http_server: {listen: "127.0.0.1:0", tls: {ca: c}}`:                     "needs cert and key",
		`sse: "ftp://u:hunter2@127.0.0.1"`:                                       "must begin with http",
		`sse: {url: "http://127.0.0.1", tls: {ca: c}}`:                           "https://",
		`sse: {url: "http://127.0.0.1", headers: {A: "hunter2\r\nB: c"}}`:        "does not allow",
		`sse: {url: "http://127.0.0.1", headers: {"A b": hunter2}}`:              "does not allow",
		`http_poll: {url: "http://127.0.0.1", rows: a..b}`:                       "must name a member",
		`http_poll: {url: "http://127.0.0.1", rows: a}, format: csv`:             "JSON object",
		`http_poll: "http://127.0.0.1"`:                                          "counts once or each time", // each poll counted all its rows again
		`http_poll: {url: "http://127.0.0.1", changes: inserts}, table: n`:       "each poll replaces",
		`http_poll: {url: "http://127.0.0.1", keep: 1d}, table: n`:               "has no intake",
		`http_poll: "http://127.0.0.1", format: debezium, table: n`:              "holds changes",
		`http_poll: "http://127.0.0.1", format: {json: {rows: items}}, table: n`: "not in its format",
	} {
		if _, err := parse(keys + ", " + numbers); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", keys, err, want)
		}
	}
}
