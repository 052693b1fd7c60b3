// Package pipefile reads the pipeline file that a command is given.
package pipefile

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/launch"
	"github.com/millrace/millrace/operators/spec"
)

// Load reads a pipeline file. It returns spec.Errors if invalid, a usage error if unreadable.
func Load(t *term.Terminal, path string) (*dsl.Graph, error) {
	var g *dsl.Graph
	var err error
	if path == "-" {
		var text []byte
		if text, err = io.ReadAll(io.LimitReader(t.In, 2<<20)); err == nil {
			g, err = dsl.Parse("stdin", text, dsl.Catalog{})
		}
	} else {
		g, err = dsl.Load(path, dsl.Catalog{})
	}
	var errs spec.Errors
	switch {
	case err == nil:
		t.Conceal(g.Hide)
		return g, nil
	case errors.As(err, &errs):
		return g, err
	case errors.Is(err, fs.ErrNotExist):
		return nil, term.Usagef("pipeline file %s does not exist: give a path, or - for standard input", path)
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // already includes the path
		return nil, term.Usage(pathErr)
	}
	return nil, term.Usage(err)
}

// ForState is launch.GraphForState, and prints its warning.
func ForState(ctx context.Context, t *term.Terminal, o engine.Options) *dsl.Graph {
	g, notice := launch.GraphForState(ctx, o)
	if notice != "" {
		t.Warn("notice", notice)
	}
	return g
}
