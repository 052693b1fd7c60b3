package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/nodecmd"
	"github.com/millrace/millrace/cli/internal/pipecmd"
	"github.com/millrace/millrace/cli/internal/term"
)

// The README's first command failed on a machine that runs Kafka.
func TestTemporaryLogLeavesATakenDefaultPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	run := func(flags ...string) (string, error) {
		var out lockedBuffer
		c := pipecmd.Run(term.New(nil, &out, &out), nodecmd.Build{})
		// This changes the default, since the flag does not count as given.
		if err := c.Flags().Lookup("listen").Value.(pflag.SliceValue).Replace([]string{taken.Addr().String()}); err != nil {
			t.Fatal(err)
		}
		c.SilenceErrors, c.SilenceUsage = true, true
		c.SetArgs(append(flags, "--admin-listen=none", file(t, "counts.yaml", fmt.Sprintf(countPipeline, 10))))
		err := c.ExecuteContext(t.Context())
		return out.String(), err
	}
	t.Setenv("TMPDIR", t.TempDir())
	if out, err := run(); err != nil || !strings.Contains(out, taken.Addr().String()+" is in use, so this run's own log listens on 127.0.0.1:") {
		t.Errorf("%v:\n%s", err, out)
	}
	// Clients of a log that lasts expect it at the same address every time.
	if out, err := run("--data", t.TempDir()); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("with --data: %v:\n%s", err, out)
	}
}
