//go:build unix

package avro

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

func client(t *testing.T, args ...string) *exec.Cmd {
	return exec.Command(install.Python(t), append([]string{"clients.py"}, args...)...)
}

// python runs a command of clients.py, and returns what it prints.
func python(t *testing.T, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := client(t, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func differs(got, want string) error {
	if got != want {
		return fmt.Errorf("got\n%s\nwant\n%s", got, want)
	}
	return nil
}

func await(t *testing.T, otherwise string, done func() bool) {
	t.Helper()
	rig.Until(t, func() error {
		if !done() {
			return errors.New(otherwise)
		}
		return nil
	})
}

func awaitOutput(t *testing.T, p *rig.Process, text string) {
	t.Helper()
	await(t, "the output lacks "+text, func() bool { return strings.Contains(p.Output(), text) })
}

// node is a log with its registry.
type node struct {
	*rig.Node
	registry string
}

func startNode(t *testing.T, topics ...string) node {
	address := "127.0.0.1:" + rig.FreePort(t)
	n := node{rig.StartNode(t, "--registry-listen", address), "http://" + address}
	rig.AwaitPort(t, address)
	for _, topic := range topics {
		rig.Must(t, "topic", "create", topic, "--partitions", "2", "--brokers", n.Brokers)
	}
	return n
}

const copyOrders = `
pipeline: copy
sources:
  orders:
    topic: {name: orders, key_format: avro}
    format: {avro: {version: 2}}
    schema: {id: int64, email: string, tier: string, total: decimal(2), at: timestamp|null, day: date, status: string,
      tags: json, items: [{sku: string, weight: float64}], to: {city: string, zip: int64|null}}
    table: {key: id}
operators:
  edited: {from: orders, set: {tier: upper(tier)}}
sinks:
  out: {from: edited, topic: {name: copy, key_format: avro}, format: avro}
`

const copiedOrders = `{"id":1} {"id":1,"email":"one@example.com","tier":"FREE","total":"-12.50","at":"2026-01-02 03:04:05.678000+00:00",` +
	`"day":"1969-12-31","status":"PAID","tags":"{\"a\":1,\"b\":\"ü\"}","items":[{"sku":"x","weight":1.5}],"to":{"city":"Köln","zip":null}}
{"id":3} {"id":3,"email":"three@example.com","tier":"GOLD","total":"-12.50","at":null,` +
	`"day":"1969-12-31","status":"PAID","tags":"{\"a\":1,\"b\":\"ü\"}","items":[],"to":{"city":"Köln","zip":null}}`

// TestConfluentsSerializers covers both framings, keys, a tombstone, a reference and two versions, and then
// edits of the sink's columns.
func TestConfluentsSerializers(t *testing.T) {
	n := startNode(t, "orders", "copy")
	python(t, "orders", n.Brokers, n.registry)
	copies := func(pipeline, want string) {
		t.Helper()
		worker := n.Run(t, pipeline)
		rig.Until(t, func() error { return differs(python(t, "table", n.Brokers, n.registry, "copy"), want) })
		if err := worker.Stop(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
	copies(copyOrders, copiedOrders)
	edited := strings.Replace(copyOrders, "upper(tier)", "upper(tier), zip: to.zip, city: to.city", 1)
	copies(edited, strings.ReplaceAll(copiedOrders, `null}}`, `null},"zip":null,"city":"Köln"}`))

	created := n.Run(t, rig.Must(t, "create", "orders", "--out", "-", "--brokers", n.Brokers))
	awaitOutput(t, created, "running")
	if err := created.Stop(syscall.SIGINT); err != nil {
		t.Errorf("the created pipeline: %v", err)
	}

	for problem, pipeline := range map[string]string{
		"column emial cannot be read":         strings.NewReplacer("pipeline: copy", "pipeline: typo", "email: string", "email: string, emial: string|null").Replace(edited),
		"field city":                          strings.Replace(edited, "city: to.city", "city: len(to.city)", 1),
		"would move keys to other partitions": strings.NewReplacer("pipeline: copy", "pipeline: other", "from: orders, set", "from: counts, set", "operators:", "operators:\n  counts: {from: orders, table: {key: email}}").Replace(edited),
	} {
		stdout, stderr, err := rig.Millrace(t, "lint", "--connect", rig.WriteFile(t, "pipeline.yaml", pipeline), "--brokers", n.Brokers)
		if err == nil || !strings.Contains(stdout+stderr, problem) {
			t.Errorf("lint --connect does not report %q: %v\n%s%s", problem, err, stdout, stderr)
		}
		if worker := n.Run(t, pipeline); worker.Wait() == nil || !strings.Contains(worker.Output(), problem) {
			t.Errorf("the run does not stop with %q", problem)
		}
	}
}

// proxy is a local client of a registry that repeats a worker's requests, or fails them.
type proxy struct {
	*httptest.Server
	status   atomic.Int32 // 0 passes requests on
	refusals atomic.Int32
}

func startProxy(t *testing.T, registry string) *proxy {
	target, err := url.Parse(registry)
	if err != nil {
		t.Fatal(err)
	}
	p, forward := &proxy{}, &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := int(p.status.Load()); status != 0 {
			p.refusals.Add(1)
			http.Error(w, "<html>not today</html>", status)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	return p
}

const copyNumbers = `
pipeline: numbers
sources:
  numbers: {topic: numbers, format: avro, schema: {n: int64}}
sinks:
  out: {from: numbers, topic: copy, format: avro}
`

// TestEveryRowOnceThroughFaults writes rows of a new schema during each fault. An error row would be missing
// from the copy.
func TestEveryRowOnceThroughFaults(t *testing.T) {
	const each = 5000
	n := startNode(t, "numbers", "copy")
	registry := startProxy(t, n.registry)
	var requests io.Writer
	producer := rig.Start(t, "the producer", func() *exec.Cmd {
		cmd := client(t, "numbers", n.Brokers, n.registry, fmt.Sprint(each))
		requests, _ = cmd.StdinPipe() // it fails only for a command that has started
		return cmd
	})
	versions := 0
	produce := func(meanwhile func()) {
		t.Helper()
		versions++
		fmt.Fprintln(requests)
		meanwhile()
		awaitOutput(t, producer, fmt.Sprint("wrote version ", versions))
	}
	awaitCopy := func() {
		t.Helper()
		rig.Until(t, func() error {
			if got := len(rig.Must(t, "consume", "copy", "--format", ".", "--brokers", n.Brokers)); got < versions*each {
				return fmt.Errorf("%d of %d rows are copied", got, versions*each)
			}
			return nil
		})
	}
	worker := n.Run(t, copyNumbers, "--registry", registry.URL)
	produce(awaitCopy)

	for _, status := range []int32{http.StatusServiceUnavailable, http.StatusNotFound} {
		registry.refusals.Store(0)
		registry.status.Store(status)
		produce(func() {})
		await(t, "the worker has not retried", func() bool { return registry.refusals.Load() >= 3 })
		registry.status.Store(0)
		awaitCopy()
	}
	registry.status.Store(http.StatusUnauthorized)
	produce(func() {})
	if worker.Wait() == nil {
		t.Error("the worker hides that its login is refused")
	}
	registry.status.Store(0)
	worker.Start()
	awaitCopy()

	produce(worker.Kill)
	worker.Start()
	awaitCopy()

	produce(worker.Freeze)
	n.Run(t, copyNumbers, "--registry", registry.URL)
	awaitCopy()
	produce(worker.Wake)

	n.Kill()
	n.Start()
	rig.AwaitPort(t, strings.TrimPrefix(n.registry, "http://"))
	produce(awaitCopy)
	if err := differs(python(t, "tally", n.Brokers, n.registry, "copy"), fmt.Sprint(versions*each, versions*each)); err != nil {
		t.Error(err)
	}
}

// TestStopDuringAnOutage interrupts a worker whose registry never answers.
func TestStopDuringAnOutage(t *testing.T) {
	n := startNode(t, "numbers")
	var asked atomic.Bool
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked.Store(true)
		<-r.Context().Done()
	}))
	t.Cleanup(silent.Close)
	worker := n.Run(t, copyNumbers, "--registry", silent.URL)
	await(t, "the worker has not asked", asked.Load)
	if err := worker.Stop(syscall.SIGINT); err != nil {
		t.Error(err)
	}
}

const copyFiles = `
pipeline: files
sources:
  orders:
    file: %s/*.avro
    format: avro
    schema: {id: int64, total: decimal(2), at: timestamp|null, status: string, items: [{sku: string}], to: {city: string}}
sinks:
  out: {from: orders, directory: %s, format: avro}
`

func TestFastavrosFiles(t *testing.T) {
	in, out := t.TempDir(), t.TempDir()
	python(t, "write_files", in, "3000")
	rig.Must(t, "run", rig.WriteFile(t, "pipeline.yaml", fmt.Sprintf(copyFiles, in, out)), "--data", t.TempDir(), "--admin-listen", "none")
	const want = `9000 9000 {"total":"-12.50","at":"2026-01-02 03:04:05.678000+00:00","status":"PAID","items":[{"sku":"x"}],"to":{"city":"Köln"}}`
	if err := differs(python(t, "read_files", out), want); err != nil {
		t.Error(err)
	}

	created := rig.WriteFile(t, "created.yaml", rig.Must(t, "create", filepath.Join(in, "deflate.avro"), "--out", "-"))
	if got := rig.Must(t, "run", created, "--data", t.TempDir(), "--admin-listen", "none"); !strings.Contains(got, "3000") {
		t.Errorf("the created pipeline does not count 3000 rows: %.500s", got)
	}
}
