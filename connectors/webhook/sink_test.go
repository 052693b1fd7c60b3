package webhook

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const numbers = "schema: {n: int64}"

// receiver records requests, and answers them with a function of their body.
type receiver struct {
	*httptest.Server
	mu      sync.Mutex
	bodies  []string
	headers []http.Header
}

func newReceiver(t testing.TB, answer func(w http.ResponseWriter, body string)) *receiver {
	r := &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bodies, r.headers = append(r.bodies, string(body)), append(r.headers, req.Header)
		if answer != nil {
			answer(w, string(body))
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) sink(t testing.TB, options string) connectors.OutboxSink {
	return sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, fmt.Sprintf("http: {url: %q, %s}", r.URL+"/hook/T0KEN-in-path", options))
}

// keys returns the idempotency keys without the delivery's ID.
func (r *receiver) keys(d connectors.Delivery) string {
	var keys []string
	for _, h := range r.headers {
		keys = append(keys, strings.TrimPrefix(h.Get("Idempotency-Key"), d.ID()+"-"))
	}
	return strings.Join(keys, " ")
}

func TestContract(t *testing.T) {
	var taken []int
	var broken bool
	r := newReceiver(t, func(w http.ResponseWriter, body string) {
		var row struct{ N int }
		if err := json.Unmarshal([]byte(body), &row); err != nil || row.N%7 == 0 {
			w.WriteHeader(http.StatusBadRequest)
		} else if taken = append(taken, row.N); broken {
			broken = false
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	plan, err := sinktest.Plan(sinkSpec, numbers, fmt.Sprintf("http: %q", r.URL))
	if err != nil {
		t.Fatal(err)
	}
	connectortest.TestOutbox(t, connectortest.Remote{Plan: plan.Outbox, AtLeastOnce: true, Deliveries: 20,
		Rejects: func(n int) bool { return n%7 == 0 },
		Break: func(*testing.T, *rand.Rand) {
			r.mu.Lock()
			defer r.mu.Unlock()
			broken = true
		},
		Contents: func(*testing.T) []int {
			r.mu.Lock()
			defer r.mu.Unlock()
			return slices.Clone(taken)
		}})
}

func TestBodies(t *testing.T) {
	for _, c := range []struct{ format, batch, contentType, want string }{
		{"json", "1", "application/json", `{"n":1}|{"n":2}|{"n":3}`},
		{"json", "2", "application/json", `[{"n":1},{"n":2}]|[{"n":3}]`},
		{"jsonl", "2", "application/x-ndjson", "{\"n\":1}\n{\"n\":2}\n|{\"n\":3}\n"},
		{"csv", "2", "text/csv; charset=utf-8", "n\n1\n2\n|n\n3\n"},
	} {
		r := newReceiver(t, nil)
		s := sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, fmt.Sprintf("format: %s, http: {url: %q, batch: %s, headers: {x-team: a}}", c.format, r.URL, c.batch))
		if _, err := sinktest.Deliver(t, s, sinktest.Delivery(connectortest.Rows(1), connectortest.Rows(2, 3))); err != nil {
			t.Fatal(err)
		}
		if got, h := strings.Join(r.bodies, "|"), r.headers[0]; got != c.want || h.Get("Content-Type") != c.contentType || h.Get("X-Team") != "a" {
			t.Errorf("%s in batches of %s: got %q with %v", c.format, c.batch, got, h)
		}
	}
}

func TestSizeLimitsABody(t *testing.T) {
	r := newReceiver(t, nil)
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, "schema: {s: string}", fmt.Sprintf("http: {url: %q, batch: {rows: 9, size: 1KiB}}", r.URL))
	of := func(n int) string { return `{"s":"` + strings.Repeat("x", n-8) + `"}` }
	d := sinktest.Delivery(sinktest.Rows(t, "s: string", of(2000), of(510), of(511), of(511), of(511)))
	if _, err := sinktest.Deliver(t, s, d); err != nil || r.keys(d) != "0-0 1-2 3-3 4-4" || len(r.bodies[1]) != 1024 {
		t.Errorf("sent %s: %v", r.keys(d), err)
	}
}

func TestAnswers(t *testing.T) {
	for want, statuses := range map[string][]int{
		"delivered": {200, 202, 204},
		"retried":   {401, 403, 404, 408, 429, 500, 503},
		"rejected":  {400, 409, 413, 422},
		"stopped":   {301, 302, 303, 307, 308, 405, 410, 415},
	} {
		for _, status := range statuses {
			r := newReceiver(t, func(w http.ResponseWriter, _ string) {
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(status)
				fmt.Fprint(w, "cannot POST /hook/T0KEN-in-path")
			})
			rejected, err := sinktest.Deliver(t, r.sink(t, ""), sinktest.Delivery(connectortest.Rows(1)))
			_, stopped := errors.AsType[*connectors.SetupError](err)
			is := map[string]bool{"delivered": err == nil && rejected == nil, "retried": errors.Is(err, connectors.ErrTransient), "rejected": len(rejected) == 1, "stopped": stopped}
			if !is[want] || len(r.bodies) != 1 || strings.Contains(fmt.Sprint(rejected, err), "T0KEN") {
				t.Errorf("%d: want %s, got %d requests, %v, %v", status, want, len(r.bodies), rejected, err)
			}
		}
	}
}

// A request timed out, and the receiver, still at work, answered its repeat with 409. The row failed, although it was delivered.
func TestAConflictWithAnEarlierAttemptIsRepeated(t *testing.T) {
	for _, c := range []struct {
		answers  string // 0 is none, and + adds Retry-After
		late     bool   // the last comes after overlapFor
		rejected int
	}{
		{"409+ 409+ 200 200", false, 0},
		{"0 409 409 200 200", false, 0},
		{"504 409 200 409", false, 1}, // the next request has had no earlier attempt
		{"503 409 200", false, 1},
		{"200 504 409", true, 1},
	} {
		answers := strings.Fields(c.answers)
		var r *receiver
		r = newReceiver(t, func(w http.ResponseWriter, _ string) {
			text, asks := strings.CutSuffix(answers[len(r.bodies)-1], "+")
			if asks {
				w.Header().Set("Retry-After", "0")
			}
			status, _ := strconv.Atoi(text)
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		})
		s, d := r.sink(t, "").(*sink), sinktest.Delivery(connectortest.Rows(1, 2))
		rejected, err := sinktest.Deliver(t, s, d)
		for errors.Is(err, connectors.ErrTransient) {
			if c.late {
				s.progress.unanswered = s.progress.unanswered.Add(-overlapFor)
			}
			rejected, err = sinktest.Deliver(t, s, d)
		}
		if err != nil || len(rejected) != c.rejected || len(r.bodies) != len(answers) {
			t.Errorf("%s: sent %s, rejected %q: %v", c.answers, r.keys(d), rejected, err)
		}
	}
}

func TestAnOutageRepeatsOnlyTheFailedRequest(t *testing.T) {
	down := true
	r := newReceiver(t, func(w http.ResponseWriter, body string) {
		switch {
		case body == `{"n":2}`:
			http.Error(w, "no twos", http.StatusUnprocessableEntity)
		case body == `{"n":3}` && down:
			down = false
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	s, d := r.sink(t, ""), sinktest.Delivery(connectortest.Rows(1, 2, 3, 4))
	if _, err := sinktest.Deliver(t, s, d); !errors.Is(err, connectors.ErrTransient) {
		t.Fatal(err)
	}
	rejected, err := sinktest.Deliver(t, s, d)
	want := []string{`0/1: the receiver answers 422 Unprocessable Entity: "no twos"`}
	if err != nil || !slices.Equal(rejected, want) || r.keys(d) != "0-0 1-1 2-2 2-2 3-3" {
		t.Errorf("sent %s, rejected %q: %v", r.keys(d), rejected, err)
	}
}

func TestTooLargeIsHalvedUnderTheSameKeysByEveryWorker(t *testing.T) {
	d := sinktest.Delivery(connectortest.Rows(1, 2, 3), connectortest.Rows(4, 1e18))
	for range 2 {
		r := newReceiver(t, func(w http.ResponseWriter, body string) {
			if len(body) > 20 {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
		})
		rejected, err := sinktest.Deliver(t, r.sink(t, "batch: 10"), d)
		if err != nil || r.keys(d) != "0-4 0-1 2-4 2-2 3-4 3-3 4-4" || len(rejected) != 1 || !strings.HasPrefix(rejected[0], "1/1: ") {
			t.Errorf("sent %s, rejected %q: %v", r.keys(d), rejected, err)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"7": 7 * time.Second, "999999": time.Hour, "-1": 0, "soon": 0,
		"Fri, 02 Jan 2026 03:05:05 GMT": time.Minute, "Thu, 01 Jan 2026 00:00:00 GMT": 0,
	} {
		if got := (answer{retryAfter: header}).pause(now); got != want {
			t.Errorf("%q: got %v, want %v", header, got, want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		s, r := sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, `http: {url: "http://127.0.0.1/hook"}`), &overloaded{}
		s.(*sink).client = &http.Client{Transport: r}
		d := sinktest.Delivery(connectortest.Rows(1))
		_, _ = sinktest.Deliver(t, s, d)
		ctx, cancel := context.WithTimeout(t.Context(), 2999*time.Second)
		defer cancel()
		if err := s.Deliver(ctx, d, nil); !errors.Is(err, context.DeadlineExceeded) || r.requests != 1 {
			t.Errorf("%d requests: %v", r.requests, err)
		}
	})
}

// overloaded asks every request to retry after 3000 seconds. It needs no socket, which would stop virtual time.
type overloaded struct{ requests int }

func (o *overloaded) RoundTrip(*http.Request) (*http.Response, error) {
	o.requests++
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"3000"}}, Body: http.NoBody}, nil
}

func TestAnOmittedAnswerIsNoted(t *testing.T) {
	from := &secrets{url: &url.URL{Path: "/T0KEN-in-path"}}
	if got := (answer{status: 400, text: "no /T0KEN-in-path", sent: from}).rejection().Error(); !strings.Contains(got, "left out") || strings.Contains(got, "T0KEN") {
		t.Error(got)
	}
}

func TestASilentOrAbsentReceiverIsAnOutage(t *testing.T) {
	release := make(chan struct{})
	r := newReceiver(t, func(http.ResponseWriter, string) { <-release })
	s, d := r.sink(t, "timeout: 20ms"), sinktest.Delivery(connectortest.Rows(1))
	_, silent := sinktest.Deliver(t, s, d)
	close(release)
	r.Close()
	_, absent := sinktest.Deliver(t, s, d)
	if silent == nil || !strings.Contains(silent.Error(), "within 20ms; raise `timeout`") {
		t.Errorf("got %v, want the option's name", silent)
	}
	for _, err := range []error{silent, absent} {
		if !errors.Is(err, connectors.ErrTransient) || strings.Contains(err.Error(), "T0KEN") {
			t.Errorf("got %v", err)
		}
	}
}

func TestARowThatCannotBeEncodedFailsAlone(t *testing.T) {
	r := newReceiver(t, nil)
	b := sinktest.Rows(t, "x: float64", `{"x":1}`, `{"x":2}`)
	column := columnar.NewBuffer(b.Schema.Columns[0].Type, 2)
	column.AppendFloat64(math.NaN())
	column.AppendFloat64(2)
	b.Cols[0] = column.Array()
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, "schema: {x: float64}", fmt.Sprintf("http: {url: %q, batch: 2}", r.URL))
	if rejected, err := sinktest.Deliver(t, s, sinktest.Delivery(b)); err != nil || len(rejected) != 1 || len(r.bodies) != 1 || strings.Count(r.bodies[0], "x") != 1 {
		t.Errorf("sent %q, rejected %q: %v", r.bodies, rejected, err)
	}
}

type replaced struct{ connectors.Ownership }

var errReplaced = errors.New("replaced")

func (replaced) Confirm(context.Context) error { return errReplaced }

func TestAReplacedWorkerStopsWithinAHundredRequests(t *testing.T) {
	r := newReceiver(t, nil)
	s := sinktest.Open(t, sinkSpec, connectors.Env{}.WithService(replaced{}), numbers, fmt.Sprintf("http: %q", r.URL))
	if _, err := sinktest.Deliver(t, s, sinktest.Delivery(connectortest.Rows(make([]int, 300)...))); !errors.Is(err, errReplaced) || len(r.bodies) != 100 {
		t.Errorf("%d requests: %v", len(r.bodies), err)
	}
}

// The example is the one with which the libraries of Standard Webhooks are tested.
func TestSignature(t *testing.T) {
	const secret, want = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	keys, err := parseKeys(spec.Value{Text: secret + " " + secret})
	if err != nil {
		t.Fatal(err)
	}
	h := http.Header{}
	keys.sign(h, "msg_p5jXN8AQM9LWM0D4loKWxJek", time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`))
	if h.Get("webhook-signature") != want+" "+want || h.Get("webhook-timestamp") != "1614265330" {
		t.Errorf("got %v", h)
	}
}

func TestInvalidOptions(t *testing.T) {
	for options, want := range map[string]string{
		`url: "ftp://127.0.0.1/T0KEN"`:                      "must begin with http",
		`url: "http://127.0.0.1/%T0KEN"`:                    "must begin with http",
		`url: "http://127.0.0.1", secret: T0KEN`:            "openssl rand",
		`url: "http://127.0.0.1", secret: ""`:               "openssl rand",
		`url: "http://127.0.0.1", headers: {a: "T0KEN\nb"}`: "line break",
		`url: "http://127.0.0.1", headers: {"a b": c}`:      "name of a header",
		`url: "http://127.0.0.1", headers: {webhook-id: c}`: "itself",
		`url: "http://127.0.0.1", tls: {ca: ca.pem}`:        "https://",
	} {
		_, err := sinktest.Plan(sinkSpec, numbers, "http: {"+options+"}")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "T0KEN") {
			t.Errorf("%s: got %v, want %q", options, err, want)
		}
	}
}

func TestCheckVerifiesTheCertificateWithoutARequest(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request arrived") }))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	env := connectors.Env{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(env.Dir, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(options string) error {
		plan, err := sinktest.Plan(sinkSpec, numbers, fmt.Sprintf("http: {url: %q, %s}", server.URL, options))
		if err != nil {
			t.Fatal(err)
		}
		return plan.Check(t.Context(), env)
	}
	if err := check("tls: {ca: ca.pem}"); err != nil {
		t.Error(err)
	}
	if _, ok := errors.AsType[*connectors.SetupError](check("")); !ok {
		t.Error("an unknown authority is no wrong setup")
	}
	server.Close()
	if err := check(""); !errors.Is(err, connectors.ErrTransient) {
		t.Errorf("got %v", err)
	}
}
