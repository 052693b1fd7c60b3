package pipelines

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// receiver takes a webhook's requests, and drops those whose key it has seen.
type receiver struct {
	down    atomic.Bool
	refused atomic.Int32

	mu     sync.Mutex
	bodies map[string]string // by Idempotency-Key
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil || r.down.Load() {
		r.refused.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bodies[req.Header.Get("Idempotency-Key")] = strings.TrimSpace(string(body))
}

func (r *receiver) rows() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Values(r.bodies))
}

// An outbox outlasts an outage and a kill, gains a partition, and notices that its records are deleted.
func outbox(t *testing.T, k *kafka.Cluster) {
	r := &receiver{bodies: map[string]string{}}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	start := func(writers int, flags ...string) *pipeline {
		return startPipeline(t, fmt.Sprintf(`
pipeline: sending
sources:
  rows: {topic: sending-in, schema: {id: int64}}
sinks:
  hook: {from: rows, key: id, http: {url: %q, writers: %d, batch: {rows: 1}}}
`, server.URL, writers), append(flags, "--brokers", k.Brokers())...)
	}
	ts := topicsOf(t, k)
	ts.create("sending-in", 1)
	var written, want []string
	write := func(n int) (rows []string) {
		for range n {
			written = append(written, fmt.Sprintf(`{"id":%d}`, 1000+len(written)))
		}
		rows = written[len(written)-n:]
		ts.write("sending-in", 0, rows...)
		return rows
	}
	expect := func(rows []string) {
		t.Helper()
		want = append(want, rows...)
		testwait.Until(t, "deliveries", func() bool { return len(r.rows()) >= len(want) })
		if got := r.rows(); !slices.Equal(got, want) {
			t.Fatalf("the receiver has %v, want %v", got, want)
		}
	}
	killInOutage := func(p *pipeline, n int) []string {
		r.down.Store(true)
		refused, rows := r.refused.Load(), write(n)
		testwait.Until(t, "backlog", func() bool {
			return r.refused.Load() > refused && ts.committed("sending", "sending-in") == int64(len(written))
		})
		_ = p.stop(syscall.SIGKILL)
		r.down.Store(false)
		return rows
	}
	refused := func(p *pipeline, why string) {
		t.Helper()
		if err := p.wait(); err == nil || !strings.Contains(p.said.String(), why) {
			t.Fatalf("the run ends with %v, and does not say %q", err, why)
		}
	}

	p := start(1)
	expect(write(250))
	waiting := killInOutage(p, 250)
	refused(start(2), "writers has changed from 1 to 2")
	p.start()
	expect(waiting)
	if err := p.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("the run ends with %v", err)
	}

	p = start(2)
	expect(write(50))
	killInOutage(p, 50)
	c, added := client.New(client.FromKgo(k.Client()), client.Options{}), client.TopicPartition{Topic: "sending.outbox.hook", Partition: 1}
	ends, err := c.ListOffsets(t.Context(), client.HighWatermark, added)
	if err == nil {
		err = c.DeleteRecords(t.Context(), added, ends[added])
	}
	if err != nil {
		t.Fatal(err)
	}
	refused(start(2), "of sending.outbox.hook/1 are gone")
	start(2, "--drop-state", "hook")
	expect(write(50))
}
