package dsl

import (
	"context"
	"log/slog"
)

// SetLogger sets where the graph reports changes to the files of its secrets and certificates. The engine calls it with
// its own. Until then, warnings go to slog's default.
func (g *Graph) SetLogger(logger *slog.Logger) {
	if g.files != nil {
		g.files.target.Store(logger)
	}
}

// logger returns a logger that follows SetLogger, since connectors are planned before the engine has the graph.
func (s *secretFiles) logger() *slog.Logger {
	if s == nil {
		return nil
	}
	return slog.New(forwarding(func(level slog.Level) slog.Handler {
		if target := s.target.Load(); target != nil {
			return target.Handler()
		}
		if level < slog.LevelWarn {
			return slog.DiscardHandler
		}
		return slog.Default().Handler()
	}))
}

// forwarding is a slog.Handler that chooses another for each record.
type forwarding func(slog.Level) slog.Handler

func (f forwarding) Enabled(ctx context.Context, level slog.Level) bool {
	return f(level).Enabled(ctx, level)
}

func (f forwarding) Handle(ctx context.Context, r slog.Record) error {
	return f(r.Level).Handle(ctx, r)
}

func (f forwarding) WithAttrs(attrs []slog.Attr) slog.Handler {
	return forwarding(func(level slog.Level) slog.Handler { return f(level).WithAttrs(attrs) })
}

func (f forwarding) WithGroup(name string) slog.Handler {
	return forwarding(func(level slog.Level) slog.Handler { return f(level).WithGroup(name) })
}
