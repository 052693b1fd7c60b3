package term

import (
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"
)

// completing counts the requests for completions that this process is answering.
var completing atomic.Int32

// BeginCompletion makes CompleteFlag take effect until end is called, if args are a shell's request for completions.
func BeginCompletion(args []string) (end func()) {
	if !slices.Contains(args, cobra.ShellCompRequestCmd) && !slices.Contains(args, cobra.ShellCompNoDescRequestCmd) {
		return func() {}
	}
	completing.Add(1)
	return func() { completing.Add(-1) }
}

// CompleteFlag offers the values of a flag to a shell that asks for them. Otherwise it does nothing, because cobra keeps
// each such function in a global map: a program that runs many commands would never free them or their output.
func CompleteFlag(c *cobra.Command, flag string, values cobra.CompletionFunc) {
	if completing.Load() > 0 {
		_ = c.RegisterFlagCompletionFunc(flag, values)
	}
}
