// Package pipecmd has the commands that write, check and run pipelines.
package pipecmd

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/launch"
	"github.com/millrace/millrace/operators/spec"
)

// load reads a pipeline file. It returns spec.Errors if invalid, a usage error if unreadable.
func load(t *term.Terminal, path string) (*dsl.Graph, error) {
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

// graphForState is launch.GraphForState, and prints its warning.
func graphForState(ctx context.Context, t *term.Terminal, o engine.Options) *dsl.Graph {
	g, notice := launch.GraphForState(ctx, o)
	if notice != "" {
		t.Warn("notice", notice)
	}
	return g
}

// Explain returns the command explain.
func Explain(t *term.Terminal) *cobra.Command {
	format := "text"
	c := &cobra.Command{
		Use:   "explain FILE",
		Short: "Show a pipeline's schemas, keys, state and guarantees",
		Args:  term.ExactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := load(t, args[0])
			if err != nil {
				return err
			}
			return dsl.Explain(c.OutOrStdout(), g, dsl.Format(format))
		},
	}
	c.Flags().StringVarP(&format, "format", "o", format, "text, json or mermaid")
	term.OneOf(c, "format", &format, "text", "json", "mermaid")
	return c
}

// Schema returns the command schema.
func Schema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of pipeline files, for editors",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			text, err := dsl.JSONSchema(dsl.Catalog{})
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(text)
			return err
		},
	}
}
