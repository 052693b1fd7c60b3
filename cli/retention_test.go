package cli

import (
	"bytes"
	"runtime"
	"testing"
	"weak"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A program that called Run many times kept every tree of commands, and with it each command's output.
// The test is not parallel, because a request for completions keeps the commands that run beside it.
func TestRunDoesNotKeepItsOutput(t *testing.T) {
	out := new(bytes.Buffer)
	kept := weak.Make(out)
	if status := Run(t.Context(), []string{"version"}, nil, out, out); status != 0 {
		t.Fatalf("status %d: %s", status, out)
	}
	testwait.Until(t, "the output to be freed", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
}
