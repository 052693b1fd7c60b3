package remote

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/term"
)

// TestProfilePrecedence resolves flags without connecting.
func TestProfilePrecedence(t *testing.T) {
	t.Setenv(profile.DirVariable, t.TempDir())
	t.Chdir(t.TempDir())
	if err := os.WriteFile("password", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"create prod -b p1,p2 --user ada --password-file password", "create test -b t1", "use prod"} {
		c := ProfileCommand(term.New(nil, io.Discard, io.Discard))
		c.SetOut(io.Discard)
		c.SetArgs(strings.Fields(line))
		if err := c.Execute(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ flags, brokersVariable, profileVariable, want string }{
		{"", "", "", "p1,p2 ada password"},
		{"", "", "test", "t1"},
		{"", "", "none", DefaultListen},
		{"", "env", "prod", "env"},
		{"-b flag", "env", "prod", "flag"},
		{"-b flag", "", "missing", "flag"},
		{"--profile prod", "env", "test", "p1,p2 ada password"},
		{"--profile none", "", "test", DefaultListen},
		{"--user bob", "", "", "p1,p2 bob"},
		{"--profile prod -b p2:9092", "", "", "p2:9092 ada password"},
		{"--profile prod -b p2,x", "", "", "x:9092 is not a broker of profile prod, whose credentials go only to p1,p2: leave out --brokers or --profile"},
		{"--profile=", "", "", "--profile is empty: name a profile, or none"},
		{"", "", "missing", `unknown profile "missing": use one of prod, test (chosen by MILLRACE_PROFILE)`},
	} {
		t.Setenv(profile.BrokersVariable, c.brokersVariable)
		t.Setenv(profile.NameVariable, c.profileVariable)
		var r Cluster
		var command cobra.Command
		r.AddFlags(&command)
		if err := command.ParseFlags(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		err := r.resolve(command.Flags())
		_, password := filepath.Split(r.Security.password.Path)
		got := strings.TrimSpace(r.Brokers + " " + r.Security.user + " " + password)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
