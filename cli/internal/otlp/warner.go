package otlp

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
)

// warnEvery is the least time between two warnings about failed exports.
const warnEvery = 5 * time.Minute

// warner logs the SDK's errors. Left alone, the SDK prints each one to standard error, and
// quotes malformed settings, including the credentials in OTEL_EXPORTER_OTLP_HEADERS.
type warner struct {
	logger *slog.Logger

	mu   sync.Mutex
	last time.Time // of a warning by Handle
}

// Handle implements otel.ErrorHandler.
func (w *warner) Handle(err error) {
	if w.due() {
		cause, _, _ := strings.Cut(err.Error(), "body: ") // a response can be huge, or echo credentials
		w.logger.Warn("could not export traces; check the collector and the OTEL_* variables", "error", strings.TrimRight(cause, " (:"))
	}
}

func (w *warner) due() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.last) < warnEvery {
		return false
	}
	w.last = time.Now()
	return true
}

// Error implements logr.LogSink, through which the SDK reports the settings that it cannot parse.
func (w *warner) Error(_ error, step string, _ ...any) {
	w.logger.Warn("ignoring an invalid OTEL_* variable", "step", step)
}

// The rest of logr.LogSink concerns the SDK's debug output, which is discarded.

func (*warner) Init(logr.RuntimeInfo)            {}
func (*warner) Enabled(int) bool                 { return false }
func (*warner) Info(int, string, ...any)         {}
func (w *warner) WithValues(...any) logr.LogSink { return w }
func (w *warner) WithName(string) logr.LogSink   { return w }
