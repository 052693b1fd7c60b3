package builtin_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/wait"
)

// A route is a sink, and a source that reads what it has written. Their functions return the YAML for one
// subject, without the format.
type route struct {
	name         string
	formats      []string // nil: all that both take
	sink, source func(tr *trial, subject string) string
	// forward, if set, passes the sink's output on while the source runs.
	forward func(tr *trial, subject string)
}

var routes = []route{
	{name: "file", sink: inDirectory("file: %q"), source: inDirectory("file: %q")},
	{name: "directory", sink: inDirectory("directory: %q"), source: inDirectory(`file: "%s/*"`)},
	{name: "topic", sink: topic, source: topic},
	{name: "stdout", sink: func(_ *trial, subject string) string { return fmt.Sprintf(`stdout: "%s>"`, subject) }, source: printed},
	{name: "http_server", sink: webhook(8), source: listener, forward: post},
	{name: "http_poll", sink: webhook(8), source: func(tr *trial, subject string) string {
		return fmt.Sprintf(`http_poll: {url: "%s/pages/%s/0", every: 1h, changes: inserts}`, tr.web.URL, subject)
	}},
	{name: "sse", formats: []string{"json"}, sink: webhook(1), source: func(tr *trial, subject string) string {
		return fmt.Sprintf(`sse: "%s/events/%s"`, tr.web.URL, subject)
	}},
}

// A trial holds the surroundings of one route in one format.
type trial struct {
	*testing.T
	dir       string
	web       *httptest.Server
	stdout    bytes.Buffer
	addresses map[string]string // of http_server, by subject

	mu     sync.Mutex
	bodies map[string][][]byte // that the webhook has received, by subject
}

func newTrial(t *testing.T) *trial {
	tr := &trial{T: t, dir: t.TempDir(), addresses: map[string]string{}, bodies: map[string][][]byte{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{subject}", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.bodies[r.PathValue("subject")] = append(tr.bodies[r.PathValue("subject")], body)
	})
	mux.HandleFunc("GET /pages/{subject}/{n}", func(w http.ResponseWriter, r *http.Request) {
		bodies := tr.received(r.PathValue("subject"))
		n, _ := strconv.Atoi(r.PathValue("n"))
		if n+1 < len(bodies) {
			w.Header().Set("Link", fmt.Sprintf(`<%d>; rel="next"`, n+1))
		}
		w.Write(bodies[n])
	})
	mux.HandleFunc("GET /events/{subject}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for _, body := range tr.received(r.PathValue("subject")) {
			fmt.Fprintf(w, "data: %s\n\n", bytes.TrimSpace(body))
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	tr.web = httptest.NewServer(mux)
	t.Cleanup(tr.web.Close)
	return tr
}

func (tr *trial) received(subject string) [][]byte {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.bodies[subject]
}

func (tr *trial) path(name string) string { return filepath.Join(tr.dir, name) }

func (tr *trial) write(name, text string) string {
	if err := os.WriteFile(tr.path(name), []byte(text), 0o644); err != nil {
		tr.Fatal(err)
	}
	return tr.path(name)
}

// lines returns the complete lines of a file, which need not exist.
func (tr *trial) lines(name string) []string {
	text, _ := os.ReadFile(tr.path(name))
	lines := strings.Split(string(text), "\n")
	return lines[:len(lines)-1]
}

// run runs a pipeline until it ends, or until enough reports true.
func (tr *trial) run(name string, sources, sinks []string, meanwhile func(), enough func() bool) {
	sinks = append(sinks, fmt.Sprintf("failed: {from: errors, file: %q}", tr.path(name+".errors")))
	path := tr.write(name+".yaml", fmt.Sprintf("pipeline: %s\noptions: {state_partitions: 1}\nsources:\n  %s\nsinks:\n  %s\n", name, strings.Join(sources, "\n  "), strings.Join(sinks, "\n  ")))
	ctx, cancel := context.WithCancel(testwait.Context(tr))
	var stderr bytes.Buffer
	var status int
	done := make(chan struct{})
	go func() {
		defer close(done)
		status = cli.Run(ctx, []string{"run", path, "--data", tr.path("data"), "--listen=none", "--admin-listen=none", "--sync=os", "--epoch=20ms"}, strings.NewReader(""), &tr.stdout, &stderr)
	}()
	defer func() {
		cancel()
		if <-done; status != 0 {
			tr.Fatalf("%s ended with %d:\n%s", name, status, &stderr)
		}
	}()
	meanwhile()
	testwait.Until(tr, "the rows or the end of "+name, func() bool { return enough() || wait.Ready(done) })
}

func inDirectory(layout string) func(*trial, string) string {
	return func(tr *trial, subject string) string { return fmt.Sprintf(layout, tr.path(subject)) }
}

func topic(_ *trial, subject string) string { return "topic: " + subject }

var printedPrefix = regexp.MustCompile(`^s\d+>`)

// printed returns a source of the lines that stdout has printed for a subject.
func printed(tr *trial, subject string) string {
	var text strings.Builder
	var of string // a quoted field can continue in a line without prefix
	for line := range strings.Lines(tr.stdout.String()) {
		if prefix := printedPrefix.FindString(line); prefix != "" {
			of, line = prefix, line[len(prefix):]
		}
		if of == subject+">" {
			text.WriteString(line)
		}
	}
	return fmt.Sprintf("file: %q", tr.write(subject, text.String()))
}

func webhook(rows int) func(*trial, string) string {
	return func(tr *trial, subject string) string {
		return fmt.Sprintf(`http: {url: "%s/%s", batch: %d}`, tr.web.URL, subject, rows)
	}
}

// listener returns an http_server on a free address. Where the system allows it the host is unique, so that no
// other test takes the port first.
func listener(tr *trial, subject string) string {
	l, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254)))
	if err != nil {
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			tr.Fatal(err)
		}
	}
	defer l.Close()
	tr.addresses[subject] = l.Addr().String()
	return fmt.Sprintf("http_server: %q", l.Addr())
}

// post sends the webhook's requests to http_server. It repeats them while that is starting.
func post(tr *trial, subject string) {
	ctx := testwait.Context(tr) // testwait.For must not be called outside the test's goroutine
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	send := func(body []byte) (status int) {
		answer, err := client.Post("http://"+tr.addresses[subject], "", bytes.NewReader(body))
		if err != nil {
			return http.StatusServiceUnavailable
		}
		answer.Body.Close()
		return answer.StatusCode
	}
	for _, body := range tr.received(subject) {
		status := send(body)
		for status == http.StatusServiceUnavailable && wait.For(ctx, 5*time.Millisecond) == nil {
			status = send(body)
		}
		if status != http.StatusAccepted {
			tr.Errorf("%s: %.80q is answered with %d", subject, body, status)
		}
	}
}
