package cli

import (
	"errors"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// load reads a pipeline file. It returns spec.Errors if invalid, a usage error if unreadable.
func load(t *terminal, path string) (*dsl.Graph, error) {
	var g *dsl.Graph
	var err error
	if path == "-" {
		var text []byte
		if text, err = io.ReadAll(io.LimitReader(t.in, 2<<20)); err == nil {
			g, err = dsl.Parse("stdin", text, dsl.Catalog{})
		}
	} else {
		g, err = dsl.Load(path, dsl.Catalog{})
	}
	var errs spec.Errors
	switch {
	case err == nil:
		t.conceal(g.Hide)
		return g, nil
	case errors.As(err, &errs):
		return g, err
	case errors.Is(err, fs.ErrNotExist):
		return nil, usagef("pipeline file %s does not exist: give a path, or - for standard input", path)
	}
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) { // already includes the path
		return nil, asUsage(pathErr)
	}
	return nil, asUsage(err)
}

// explainCommand returns the command explain.
func explainCommand(t *terminal) *cobra.Command {
	format := "text"
	c := &cobra.Command{
		Use:   "explain FILE",
		Short: "Show a pipeline's schemas, keys, state and guarantees",
		Args:  exactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := load(t, args[0])
			if err != nil {
				return err
			}
			return dsl.Explain(c.OutOrStdout(), g, dsl.Format(format))
		},
	}
	c.Flags().StringVarP(&format, "format", "o", format, "text, json or mermaid")
	oneOf(c, "format", &format, "text", "json", "mermaid")
	return c
}

// schemaCommand returns the command schema.
func schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of pipeline files, for editors",
		Args:  noArgs,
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
