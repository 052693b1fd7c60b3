package otlp

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// setEnv replaces the OTEL_* variables with NAME=VALUE pairs that lack the prefix.
func setEnv(t *testing.T, pairs string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
			_ = os.Unsetenv(name)
		}
	}
	for pair := range strings.FieldsSeq(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv("OTEL_"+name, value)
	}
}

func TestEnabled(t *testing.T) {
	const endpoint = "EXPORTER_OTLP_ENDPOINT=http://collector.invalid "
	for env, want := range map[string]string{
		"SERVICE_NAME=shop":                                  "false <nil>",
		endpoint:                                             "true",
		"TRACES_EXPORTER=otlp":                               "true",
		endpoint + "SDK_DISABLED=TRUE":                       "false <nil>",
		endpoint + "TRACES_EXPORTER=none":                    "false <nil>",
		endpoint + "TRACES_EXPORTER=zipkin":                  `false OTEL_TRACES_EXPORTER is "zipkin"`,
		endpoint + "EXPORTER_OTLP_PROTOCOL=grpc":             `false OTEL_EXPORTER_OTLP_PROTOCOL is "grpc"`,
		endpoint + "EXPORTER_OTLP_TRACES_ENDPOINT=host:4318": "false OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is not an HTTP URL",
	} {
		setEnv(t, env)
		if got := fmt.Sprint(enabled()); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", env, got, want)
		}
	}
}

// export ends many more spans than the queue holds, and stops.
func export(t *testing.T, logger *slog.Logger) {
	provider, stop := Start(t.Context(), "test", logger)
	defer stop()
	for range 100 {
		_, s := provider.Tracer("test").Start(t.Context(), "span")
		s.End()
	}
}

const smallQueue = " BSP_MAX_QUEUE_SIZE=8 BSP_MAX_EXPORT_BATCH_SIZE=1"

// lines receives what a logger writes.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestFailuresAreLoggedOnceAndWithoutSecrets(t *testing.T) {
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "unknown key "+r.Header.Get("key"), http.StatusUnauthorized)
	}))
	defer collector.Close()
	setEnv(t, "EXPORTER_OTLP_HEADERS=key=secret,other:secret EXPORTER_OTLP_ENDPOINT="+collector.URL+smallQueue)
	logged := make(lines, 200)
	export(t, slog.New(slog.NewTextHandler(logged, nil)))
	for _, want := range []string{"parse headers", "could not export traces"} {
		if line := testwait.Receive(t, want, logged); !strings.Contains(line, want) || strings.Contains(line, "secret") {
			t.Errorf("logged %s, want %q and no secret", line, want)
		}
	}
	if len(logged) > 0 {
		t.Errorf("also logged %s", <-logged)
	}
}

func TestHangingCollectorBlocksNothing(t *testing.T) {
	release := make(chan struct{})
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer collector.Close()
	defer close(release)
	setEnv(t, "EXPORTER_OTLP_TIMEOUT=3600000 BSP_EXPORT_TIMEOUT=3600000 EXPORTER_OTLP_ENDPOINT="+collector.URL+smallQueue)
	logged := make(lines, 200)
	export(t, slog.New(slog.NewTextHandler(logged, nil)))
	if line := testwait.Receive(t, "a warning", logged); !strings.Contains(line, "could not export traces") {
		t.Errorf("logged %s", line)
	}
}

func TestProtocolIgnoresCase(t *testing.T) {
	types := make(chan string, 200)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { types <- r.Header.Get("Content-Type") }))
	defer collector.Close()
	setEnv(t, "EXPORTER_OTLP_PROTOCOL=HTTP/JSON EXPORTER_OTLP_ENDPOINT="+collector.URL+smallQueue)
	provider, stop := Start(t.Context(), "test", slog.New(slog.DiscardHandler))
	defer stop()
	if provider == nil {
		t.Fatal("nothing is exported")
	}
	_, s := provider.Tracer("test").Start(t.Context(), "span")
	s.End()
	if got := testwait.Receive(t, "an export", types); got != "application/json" {
		t.Errorf("sent %s", got)
	}
}
