package flat

import (
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/shell"
)

// OldRows returns the warning for the copy of a table that begins in a target with rows. It does not advise to empty
// the target: the sink has recorded its rows as delivered, and would not send them again.
func OldRows(env connectors.Env, target any) string {
	first := "stop the pipeline"
	if _, temporary := connectors.Service[connectors.TemporaryLog](env); temporary {
		first = "run the pipeline with --data, stop it"
	}
	return fmt.Sprintf("%s has rows from before this fresh start, and keeps those that were deleted meanwhile; to delete them, %s, run %s, and start it again",
		target, first, shell.Rewind(env.Pipeline, "earliest"))
}
