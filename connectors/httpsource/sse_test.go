package httpsource

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/net/netconf"
)

// history is the messages that a test's server has.
type history struct {
	mu     sync.Mutex
	values []string
}

func (h *history) add(value string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.values = append(h.values, value)
}

func (h *history) all() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.values)
}

func sendEvents(w http.ResponseWriter, text string) {
	w.Header().Set("Content-Type", eventStream+"; charset=utf-8")
	_, _ = io.WriteString(w, text)
	w.(http.Flusher).Flush()
}

// script serves each connection with the next handler, and then 204. It notes the Last-Event-ID of each.
func script(t *testing.T, steps ...http.HandlerFunc) (url string, ids *history) {
	ids = &history{}
	var next atomic.Int32
	return serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		ids.add(r.Header.Get("Last-Event-ID"))
		if i := int(next.Add(1)) - 1; i < len(steps) {
			steps[i](w, r)
		} else {
			w.WriteHeader(http.StatusNoContent)
		}
	}), ids
}

func events(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { sendEvents(w, text) }
}

func status(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

func TestSSEConformance(t *testing.T) {
	connectortest.TestIntake(t, connectortest.Intake{Once: true, New: func(t *testing.T) (*connectors.IntakePlan, func(string)) {
		h := &history{}
		url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
			sent, _ := strconv.Atoi(r.Header.Get("Last-Event-ID"))
			for sendEvents(w, ": hello\n"); r.Context().Err() == nil; time.Sleep(time.Millisecond) {
				for _, value := range h.all()[sent:] {
					sent++
					sendEvents(w, fmt.Sprintf("id: %d\ndata: %s\n\n", sent, value))
				}
			}
		})
		return planOf(t, `sse: "%s", `+numbers, url).Intake, h.add
	}})
}

func TestSSEResumesAfterTheLastWholeEvent(t *testing.T) {
	t.Parallel()
	url, ids := script(t,
		events("retry: 1\nid: 1\nevent: add\ndata: a\n\nid: 2\ndata: cut off\n"),
		status(http.StatusNotFound), // an outage, since the URL has worked
		events("data: b\n\nid: 3\nevent: ping\ndata: c\n\n"),
		events("id: 4\n\n"),
	)
	box, j := connectortest.NewInbox(), &journal{}
	if err := box.Start(t, planOf(t, `sse: {url: "%s", events: [add, message]}, format: lines`, url).Intake, j.env()).Wait(); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%s after %q", describe(box.Records()), ids.all())
	if want := `a event=add id=1 | b event=message id=1 after ["" "1" "1" "3" "4"]`; got != want || strings.Contains(j.String(), "no IDs") {
		t.Errorf("got  %s\nwant %s\n%s", got, want, j)
	}
}

// The server answers by the last ID, so it does not matter if a busy machine adds further timeouts.
func TestSSEResumesAfterSilence(t *testing.T) {
	t.Parallel()
	url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Last-Event-ID") == "1" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		sendEvents(w, "retry: 1\nid: 1\ndata: a\n\n")
		<-r.Context().Done()
	})
	box, j := connectortest.NewInbox(), &journal{}
	if err := box.Start(t, planOf(t, `sse: {url: "%s", timeout: 1s}, format: lines`, url).Intake, j.env()).Wait(); err != nil {
		t.Fatal(err)
	}
	if got, want := describe(box.Records()), "a event=message id=1"; got != want {
		t.Errorf("got  %s\nwant %s\n%s", got, want, j)
	}
}

func TestSSEWarnsOnceWithoutIDs(t *testing.T) {
	url, _ := script(t, events("retry: 1\ndata: a\n\n"), events("data: b\n\n"))
	j := &journal{}
	err := connectortest.NewInbox().Start(t, planOf(t, `sse: "%s", format: lines`, url).Intake, j.env()).Wait()
	if err != nil || strings.Count(j.String(), "no IDs") != 1 {
		t.Errorf("%v\n%s", err, j)
	}
}

func TestSSEWrongSetup(t *testing.T) {
	for want, h := range map[string]http.HandlerFunc{
		"check the credentials": status(http.StatusUnauthorized),
		"404 Not Found":         status(http.StatusNotFound),
		"are not followed":      func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/hunter2", http.StatusFound) },
		"not text/event-stream": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") },
	} {
		plan := planOf(t, `sse: "%s?key=hunter2", `+numbers, serveURL(t, h))
		wantSetupError(t, plan.Check(t.Context(), connectors.Env{}), want)
		wantSetupError(t, connectortest.NewInbox().Start(t, plan.Intake, connectors.Env{}).Wait(), want)
	}
}

func TestSSEOutageHidesTheURL(t *testing.T) {
	url := serveURL(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	plan := planOf(t, `sse: "%s?key=hunter2", `+numbers, url)
	for _, err := range []error{plan.Check(t.Context(), connectors.Env{}), connectortest.NewInbox().Start(t, plan.Intake, connectors.Env{}).AwaitOutage()} {
		if !errors.Is(err, connectors.ErrTransient) || strings.Contains(err.Error(), "hunter2") {
			t.Error(err)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Date(2026, 1, 31, 10, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "7": 7 * time.Second, "99999999999999999999": netconf.MaxRetryAfter,
		"Sat, 31 Jan 2026 10:02:00 GMT": 2 * time.Minute, "Sat, 31 Jan 2026 09:00:00 GMT": 0,
	} {
		if got := netconf.RetryAfter(text, now); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}
