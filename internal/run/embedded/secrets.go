package embedded

import (
	"context"
	"fmt"
	"log/slog"
)

// hide returns an error whose text lacks the pipeline's secrets.
func (w *Worker) hide(err error) error {
	if err == nil {
		return nil
	}
	return hidden{w.graph.Hide(err.Error()), err}
}

type hidden struct {
	text  string
	cause error
}

func (h hidden) Error() string { return h.text }
func (h hidden) Unwrap() error { return h.cause }

// newLogger returns a logger that hides secrets. If the program has given none, it writes warnings and errors to the default one.
func newLogger(given *slog.Logger, hide func(string) string) *slog.Logger {
	if given == nil {
		return slog.New(hiding{slog.Default().Handler(), slog.LevelWarn, hide})
	}
	return slog.New(hiding{given.Handler(), slog.LevelDebug, hide})
}

// hiding is a slog.Handler that removes secrets from messages and attributes.
type hiding struct {
	next  slog.Handler
	least slog.Level
	hide  func(string) string
}

func (h hiding) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= h.least && h.next.Enabled(ctx, level)
}

func (h hiding) Handle(ctx context.Context, r slog.Record) error {
	shown := slog.NewRecord(r.Time, r.Level, h.hide(r.Message), r.PC)
	for a := range r.Attrs {
		shown.AddAttrs(h.attr(a))
	}
	return h.next.Handle(ctx, shown)
}

func (h hiding) WithAttrs(attrs []slog.Attr) slog.Handler {
	shown := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		shown[i] = h.attr(a)
	}
	h.next = h.next.WithAttrs(shown)
	return h
}

func (h hiding) WithGroup(name string) slog.Handler {
	h.next = h.next.WithGroup(name)
	return h
}

func (h hiding) attr(a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case string, error:
		return slog.String(a.Key, h.hide(fmt.Sprint(v)))
	}
	return a
}
