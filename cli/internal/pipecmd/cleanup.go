package pipecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
)

// Cleanup returns the command cleanup.
func Cleanup(t *term.Terminal) *cobra.Command {
	var consent term.Consent
	c := &cobra.Command{
		Use:   "cleanup FILE",
		Short: "Remove what a retired pipeline has left on other systems",
		Long: `Remove what the pipeline's sources have created on the systems that they read, such as PostgreSQL's
replication slot, which keeps the server from deleting its WAL. Stop the pipeline first. It cannot
continue afterwards. Tables, files and topics stay.

millrace pipeline delete does this too, and also deletes the pipeline's state. cleanup needs no log.`,
		Args: term.ExactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := pipefile.Load(t, args[0])
			if err != nil {
				return err
			}
			if err := consent.Confirm(c, fmt.Sprintf("Pipeline %s cannot continue afterwards. Clean up?", g.Name)); err != nil {
				return err
			}
			removed, err := engine.Cleanup(c.Context(), engine.Options{Graph: g, Logger: t.Logger()})
			for _, thing := range removed {
				fmt.Fprintln(t, term.Printable(thing))
			}
			if err == nil && len(removed) == 0 {
				_, err = fmt.Fprintf(t, "pipeline %s has left nothing on other systems\n", g.Name)
			}
			return err
		},
	}
	consent.AddFlag(c)
	return c
}
