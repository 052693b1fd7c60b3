package consoletest

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

// Events is an open stream of server-sent events.
type Events struct {
	t       testing.TB
	request *http.Request
	lines   *bufio.Reader
	body    io.Closer
}

// Events opens a stream, which closes with the test.
func (s *Server) Events(path string) *Events {
	s.t.Helper()
	resp := s.open(http.MethodGet, path, nil)
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	if resp.Header.Get("Content-Type") != "text/event-stream" {
		body, _ := io.ReadAll(resp.Body)
		s.t.Fatalf("GET %s is no stream: %s", path, body)
	}
	return &Events{s.t, resp.Request, bufio.NewReader(resp.Body), resp.Body}
}

// IsStream reports whether the caller gets a stream at path, and not a refusal.
func (s *Server) IsStream(path string) bool {
	s.t.Helper()
	resp := s.open(http.MethodGet, path, nil)
	defer resp.Body.Close()
	return resp.Header.Get("Content-Type") == "text/event-stream"
}

// Close closes the stream before the test ends.
func (e *Events) Close() { _ = e.body.Close() }

// Next returns the next event's name and data.
func (e *Events) Next() (string, []byte) {
	e.t.Helper()
	name := e.line("event: ")
	data := []byte(e.line("data: "))
	_ = e.line("\n")
	must(e.t, check(e.request, data, "200", "content", "text/event-stream", "x-events", name))
	return name, data
}

// Await skips to the next event of a name and decodes it into v.
func (e *Events) Await(name string, v any) {
	e.t.Helper()
	for {
		switch got, data := e.Next(); got {
		case name:
			must(e.t, json.Unmarshal(data, v))
			return
		case "end":
			e.t.Fatalf("the stream ended before event %s: %s", name, data)
		}
	}
}

func (e *Events) line(prefix string) string {
	e.t.Helper()
	line, err := e.lines.ReadString('\n')
	if err != nil || !strings.HasPrefix(line, prefix) {
		e.t.Fatalf("read %q (%v), want a line that begins with %q", line, err, prefix)
	}
	return strings.TrimSpace(line[len(prefix):])
}
