package admin

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Only the HTTP server logged a panic: the command's at the level debug, and a program's wherever that had chosen.
func TestAPanicIsLogged(t *testing.T) {
	for cause, logged := range map[any]bool{"broken": true, http.ErrAbortHandler: false} {
		var said strings.Builder
		server := httptest.NewServer(Handler(Options{
			Logger:     slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelError})),
			Console:    http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(cause) }),
			CheckHost:  func(*http.Request) error { return nil },
			Collectors: func() []Collector { return nil },
		}))
		resp, err := server.Client().Get(server.URL + "/api/topics")
		if err == nil {
			t.Errorf("the answer is %s, %v", resp.Status, resp.Body.Close())
		}
		server.Close()
		if got := said.String(); strings.Contains(got, "panic=broken") != logged || strings.Contains(got, "admin_test.go") != logged {
			t.Errorf("after %v the log has %q", cause, got)
		}
	}
}
