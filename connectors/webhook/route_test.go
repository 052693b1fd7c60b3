package webhook

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

const alertColumns = "team: string|null, n: int64"

// routed is a sink with braces in its URL, and its receiver.
type routed struct {
	*testing.T
	plan     *connectors.OutboxPlan
	requests chan string // the end of the idempotency key, the path and the body
}

func newRouted(t *testing.T, path, keys string, status func(path string) int) routed {
	r := routed{T: t, requests: make(chan string, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		key := strings.Split(req.Header.Get("Idempotency-Key"), "-")
		r.requests <- fmt.Sprintf("%s %s %s", strings.Join(key[len(key)-2:], "-"), req.RequestURI, body)
		w.WriteHeader(status(req.RequestURI))
		fmt.Fprint(w, "about ", req.RequestURI)
	}))
	t.Cleanup(server.Close)
	plan, err := sinktest.Plan(sinkSpec, "schema: {"+alertColumns+"}", fmt.Sprintf("http: {url: %q, %s", server.URL+path, keys))
	if err != nil {
		t.Fatal(err)
	}
	r.plan = plan.Outbox
	return r
}

func takesAll(string) int { return http.StatusOK }

// delivery does what an outbox does with rows of these teams, which are JSON. It also returns why rows were left out.
func (r routed) delivery(teams ...string) (_ connectors.Delivery, failed []string) {
	x, err := r.plan.NewExtender()
	if err != nil {
		r.Fatal(err)
	}
	var stored []*columnar.Batch
	for n, team := range teams {
		b, before := sinktest.Rows(r, alertColumns, fmt.Sprintf(`{"team": %s, "n": %d}`, team, n)), len(failed)
		extra, err := x.Extend(b, func(_ int32, err error) { failed = append(failed, err.Error()) })
		if err != nil {
			r.Fatal(err)
		}
		if len(failed) == before {
			b.Cols = slices.Concat(b.Cols, r.copies(extra))
			stored = append(stored, b)
		}
	}
	return sinktest.Delivery(stored...), failed
}

func (r routed) copies(extra []arrow.Array) (copies []arrow.Array) {
	for i, column := range extra {
		buffer := columnar.NewBuffer(r.plan.Extra[i].Type, 1)
		buffer.AppendFrom(column, 0)
		copies = append(copies, buffer.Array())
	}
	return copies
}

// deliver makes one attempt with a new sink, as another worker would, and returns the requests and the rejections.
func (r routed) deliver(d connectors.Delivery) (requests string, rejected []string) {
	s, err := r.plan.New(connectors.Env{})
	if err != nil {
		r.Fatal(err)
	}
	defer s.Close()
	if rejected, err = sinktest.Deliver(r, s, d); err != nil {
		r.Fatal(err)
	}
	for len(r.requests) > 0 {
		requests += strings.NewReplacer(`{"team":`, "", `,"n":`, "", `"`, "", "}", "").Replace(<-r.requests) + "; "
	}
	return requests, rejected
}

func TestValuesInTheURLStayText(t *testing.T) {
	r := newRouted(t, "/teams/{team}?n={n + 1}&t={team}", "}", takesAll)
	d, failed := r.delivery(`"red"`, `"@x:1/?a=b&c#"`, `null`, `""`, `".."`, `"../admin"`, `"a\\..\\b"`, `"a..b"`)
	const odd = "%40x%3A1%2F%3Fa%3Db%26c%23"
	want := "0-0 /teams/red?n=1&t=red red0; 1-1 /teams/" + odd + "?n=2&t=" + odd + " @x:1/?a=b&c#1; 2-2 /teams/a..b?n=8&t=a..b a..b7; "
	if got, _ := r.deliver(d); got != want {
		t.Errorf("got %s", got)
	}
	if len(failed) != 5 || !strings.Contains(failed[0], "is null") || !strings.Contains(failed[1], "is empty") || !strings.Contains(failed[4], "another resource") {
		t.Errorf("the failures are %q", failed)
	}
}

func TestEveryAttemptCutsTheSameBatchesByURL(t *testing.T) {
	const gathered = "0-2 /a [a0,a2]; 3-3 /a [a3]; 1-4 /b [b1,b4]; "
	for keys, want := range map[string]string{
		"batch: 1}":            "0-0 /a a0; 1-1 /b b1; 2-2 /a a2; 3-3 /a a3; 4-4 /b b4; ",
		"batch: 2}":            gathered,
		"batch: 2}, key: team": gathered,
		"batch: 2}, key: n":    "0-0 /a [a0]; 1-1 /b [b1]; 2-3 /a [a2,a3]; 4-4 /b [b4]; ",
	} {
		r := newRouted(t, "/{team}", keys, takesAll)
		d, _ := r.delivery(`"a"`, `"b"`, `"a"`, `"a"`, `"b"`)
		for range 2 {
			if got, _ := r.deliver(d); got != want {
				t.Errorf("%s: got %s", keys, got)
			}
		}
	}
}

func TestAnUnknownValueHoldsUpNoOtherRow(t *testing.T) {
	r := newRouted(t, "/{team}/T0KEN-in-path", "}", func(path string) int {
		return map[byte]int{'a': http.StatusNotFound, 'b': http.StatusGone, 'c': http.StatusOK}[path[1]]
	})
	d, _ := r.delivery(`"a"`, `"b"`, `"c"`)
	got, rejected := r.deliver(d)
	if !strings.Contains(got, "c2") || len(rejected) != 2 || strings.Contains(fmt.Sprint(rejected), "T0KEN") {
		t.Errorf("sent %s, and rejected %q", got, rejected)
	}
}

func TestMistakesInBraces(t *testing.T) {
	for url, want := range map[string]string{
		"http://{team}/T0KEN":           "cannot come from a row",
		"http://127.0.0.1:{n}/T0KEN":    "cannot come from a row",
		"http://127.0.0.1/T0KEN/{team":  "%7B for {",
		"http://127.0.0.1/T0KEN/{teem}": "did you mean team?",
		"http://127.0.0.1/T0KEN/{team}": "url reads team, which is not in the table's key",
		"http://127.0.0.1/{change}/{n}": "<nil>",
	} {
		_, err := sinktest.Plan(sinkSpec, "schema: {"+alertColumns+"}, table: n", fmt.Sprintf("http: %q", url))
		if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "T0KEN") {
			t.Errorf("%s: got %v, want %q", url, err, want)
		}
	}
}

// Rows that wait in an outbox are delivered only under the layout with which they were stored.
func TestAURLWithoutBracesKeepsItsLayout(t *testing.T) {
	plan, err := sinktest.Plan(sinkSpec, numbers, `http: "http://127.0.0.1/a b/%7Bn%7D#c"`)
	if err != nil {
		t.Fatal(err)
	}
	if o := plan.Outbox; o.Layout != "json, 1 rows and 1048576 bytes a request" || o.Extra != nil {
		t.Errorf("the layout is %q, with %v", o.Layout, o.Extra)
	}
}
