//go:build unix

package intake

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

// curl posts a body, and returns the answer's status and its Retry-After.
func curl(t *testing.T, url, body string, flags ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), install.Need(t, "curl"), append(flags, "-si", "--noproxy", "*", "--data-binary", "@-", url)...)
	cmd.Stdin = strings.NewReader(body)
	out, _ := cmd.Output()
	answer := ""
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); strings.HasPrefix(line, "HTTP/") {
			answer = words[1]
		} else if strings.HasPrefix(line, "Retry-After") {
			answer += " " + words[1]
		}
	}
	return answer
}

// until repeats a request until it gets the answer.
func until(t *testing.T, want string, request func() string) {
	t.Helper()
	rig.Until(t, func() error {
		if got := request(); got != want {
			return fmt.Errorf("the answer is %q, want %q", got, want)
		}
		return nil
	})
}

func TestCurl(t *testing.T) {
	s, address := newSite(t), "127.0.0.1:"+rig.FreePort(t)
	pipeline := copying(`http_server: {listen: "%s", path: /events, token: hunter2, max_body: 2MiB}, record: {id: 'headers["x-id"]'}`, address)
	w := s.run(pipeline)
	post := func(body string, flags ...string) string {
		return curl(t, "http://"+address+"/events", body, append(flags, "--oauth2-bearer", "hunter2")...)
	}
	until(t, "202", func() string { return post("[]") })
	s.awaitIntake()
	gzip := exec.Command("gzip")
	gzip.Stdin = strings.NewReader(`{"n":6}`)
	packed, err := gzip.Output()
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range [][2]string{
		{"202", post(`{"n":1}`, "-H", "X-Id: first", "-H", "X-Api-Key: hunter2")},
		{"202", post(`[{"n":2},{"n":3}]`)},
		{"202", post("{\"n\":4}\n{\"n\":5}\n", "-H", "Transfer-Encoding: chunked")},
		{"202", post(string(packed), "-H", "Content-Encoding: gzip")},
		{"202", post(`{"n":7,"padding":"` + strings.Repeat("x", 3<<19) + `"}`)}, // more than a topic takes by default
		{"400", post(`[{"n":100},`)},
		{"413", post(strings.Repeat(`{"n":100}`, 1<<18))},
		{"401", curl(t, "http://"+address+"/events", `{"n":100}`)},
	} {
		if c[0] != c[1] {
			t.Errorf("request %d: got %q, want %s", i, c[1], c[0])
		}
	}
	s.expect(upTo(7)...)
	stored := rig.Must(t, "consume", "p.intake.s", "--brokers", s.node.Brokers, "--format", `%h\n`)
	if out := rig.Must(t, "consume", "out", "--brokers", s.node.Brokers); !strings.Contains(out, `{"n":1,"id":"first"}`) || strings.Contains(stored+w.Output(), "hunter2") {
		t.Errorf("the rows are %s and the stored headers %s", out, stored)
	}

	s.node.Kill()
	if got := post(`{"n":8}`); got != "503 5" {
		t.Errorf("without the log the answer is %q", got)
	}
	s.node.Start()
	until(t, "202", func() string { return post(`{"n":8}`) })
	if err := w.Stop(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.run(strings.NewReplacer("s: {schema", "hooks: {was: s, schema", "from: s,", "from: hooks,").Replace(pipeline))
	until(t, "202", func() string { return post(`{"n":9}`) })
	s.expectAtLeastOnce(9)
}

// awaitIntake waits until an epoch has committed the source, so that no request gets a 503.
func (s *site) awaitIntake() {
	s.t.Helper()
	rig.Until(s.t, func() error {
		if out, _, _ := rig.Millrace(s.t, "consume", "p.splits", "--brokers", s.node.Brokers); !strings.Contains(out, `"intakes"`) {
			return fmt.Errorf("no epoch has an intake: %s", out)
		}
		return nil
	})
}

func TestPushSurvives(t *testing.T) {
	s := newSite(t)
	addresses := []string{rig.FreePort(t), rig.FreePort(t), rig.FreePort(t)}
	var started atomic.Int32
	pipeline := func() string { return copying(`http_server: "127.0.0.1:%s"`, addresses[started.Add(1)-1]) }
	first, c := s.run(pipeline()), &http.Client{Timeout: time.Second}
	stop := load(t, func(n int) { // as through a load balancer
		for try := n; t.Context().Err() == nil; try++ {
			time.Sleep(5 * time.Millisecond)
			answer, err := c.Post("http://127.0.0.1:"+addresses[try%int(started.Load())], "", strings.NewReader(fmt.Sprintf(`{"n":%d}`, n)))
			if err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusAccepted {
				return
			}
		}
	})
	s.suffer(first, pipeline, func() {})
	s.expectAtLeastOnce(stop())
}

// restartable is a server whose restart breaks all connections, and fails the next requests.
type restartable struct {
	*httptest.Server
	failures atomic.Int32
}

func serve(t *testing.T, h http.HandlerFunc) *restartable {
	s := &restartable{}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.failures.Add(-1) >= 0 {
			panic(http.ErrAbortHandler)
		}
		h(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *restartable) restart() {
	s.failures.Store(2)
	s.CloseClientConnections()
}

// counter is a load that only counts.
func counter(t *testing.T, pause time.Duration) (now *atomic.Int64, stop func() int) {
	now = &atomic.Int64{}
	return now, load(t, func(n int) {
		time.Sleep(pause)
		now.Store(int64(n))
	})
}

func TestEventsArriveExactlyOnce(t *testing.T) {
	s := newSite(t)
	newest, stop := counter(t, 2*time.Millisecond)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for n, _ := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); r.Context().Err() == nil; time.Sleep(5 * time.Millisecond) {
			for ; n < newest.Load(); n++ {
				fmt.Fprintf(w, "id: %d\r\ndata: {\"n\":\r\ndata: %[1]d}\r\n\r\n", n+1)
			}
			w.(http.Flusher).Flush()
		}
	})
	pipeline := func() string { return copying(`sse: "%s"`, server.URL) }
	if said := lint(t, pipeline()); said != "" {
		t.Fatal(said)
	}
	s.suffer(s.run(pipeline()), pipeline, server.restart)
	s.expect(upTo(stop())...)
}

// The server has ten rows in two pages. Each version deletes one row and adds one.
// A heartbeat with empty data was an error row, which stopped the run.
func TestEmptyEventsAreSkipped(t *testing.T) {
	s := newSite(t)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "data:\n\ndata: {\"n\": 1}\n\nevent: ping\ndata\ndata\n\ndata: {\"n\": 2}\n\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	w := s.run(copying(`sse: "%s"`, server.URL))
	s.expect(1, 2)
	s.stop(w)
}

func TestPolledTableSurvives(t *testing.T) {
	s := newSite(t)
	version, stop := counter(t, 100*time.Millisecond)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		from, err := strconv.ParseInt(r.FormValue("from"), 10, 64)
		if err != nil {
			from = version.Load()
			w.Header().Set("Link", fmt.Sprintf(`<?from=%d>; rel="next"`, from+5))
		}
		fmt.Fprintf(w, `{"data": {"items": [{"n":%d},{"n":%d},{"n":%d},{"n":%d},{"n":%d}]}}`, from, from+1, from+2, from+3, from+4)
	})
	pipeline := func() string {
		return copying(`http_poll: {url: "%s", every: 100ms, rows: data.items}, table: n`, server.URL)
	}
	if said := lint(t, strings.Replace(pipeline(), "data.items", "items", 1)); !strings.Contains(said, "no list items") {
		t.Fatal(said)
	}
	s.suffer(s.run(pipeline()), pipeline, server.restart)
	last := stop()
	rig.Until(t, func() error {
		table := map[int]bool{}
		for line := range strings.Lines(rig.Must(t, "consume", "out", "--brokers", s.node.Brokers, "--format", `%k %S\n`)) {
			var key, size int
			_, _ = fmt.Sscan(line, &key, &size)
			if table[key] = true; size < 0 {
				delete(table, key)
			}
		}
		if keys := slices.Sorted(maps.Keys(table)); !slices.Equal(keys, upTo(last + 9)[last-1:]) {
			return fmt.Errorf("the table has %v, want ten from %d", keys, last)
		}
		return nil
	})
}

func TestPolledStreamKeepsItsETag(t *testing.T) {
	s := newSite(t)
	var version, unchanged atomic.Int32
	version.Store(1)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		n := version.Load()
		if w.Header().Set("ETag", fmt.Sprintf(`"%d"`, n)); r.Header.Get("If-None-Match") == w.Header().Get("ETag") {
			unchanged.Add(1)
			w.WriteHeader(http.StatusNotModified)
			return
		}
		fmt.Fprintf(w, "note,n\n\"a,b\",%d\n", n)
	})
	w := s.run(copying(`http_poll: {url: "%s", every: 50ms, changes: inserts}, format: csv`, server.URL))
	s.expect(1)
	w.Kill()
	unchanged.Store(0)
	w.Start()
	until(t, "true", func() string { return fmt.Sprint(unchanged.Load() > 2) })
	version.Store(2)
	s.expect(1, 2)
}
