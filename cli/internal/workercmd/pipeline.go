// Package workercmd has the commands that ask about a pipeline: a worker through its console's API, or the log.
package workercmd

import (
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
)

// Pipeline returns the command pipeline.
func Pipeline(t *term.Terminal) *cobra.Command {
	return term.Parent("pipeline", "List, inspect and operate pipelines", list(t), status(t), get(t), pause(t), resume(t), rewind(t), replayErrors(t), deleteCommand(t))
}
