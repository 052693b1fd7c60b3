package pipecmd

import (
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
)

// Explain returns the command explain.
func Explain(t *term.Terminal) *cobra.Command {
	format := "text"
	c := &cobra.Command{
		Use:   "explain FILE",
		Short: "Show a pipeline's schemas, keys, state and guarantees",
		Args:  term.ExactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := pipefile.Load(t, args[0])
			if err != nil {
				return err
			}
			return dsl.Explain(c.OutOrStdout(), g, dsl.Format(format))
		},
	}
	c.Flags().StringVarP(&format, "format", "o", format, "text, json, mermaid, or yaml: the file with each $use expanded, and each sql operator replaced by its parts")
	term.OneOf(c, "format", &format, "text", "json", "mermaid", "yaml")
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
