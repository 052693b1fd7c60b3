package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/profile"
)

// TestProfilePrecedence resolves flags without connecting.
func TestProfilePrecedence(t *testing.T) {
	do := ownProfiles(t)
	do("profile create prod -b p1,p2 --user ada --password-file password").want(t, 0)
	do("profile create test -b t1").want(t, 0)
	do("profile use prod").want(t, 0)
	for _, c := range []struct{ flags, brokersVariable, profileVariable, want string }{
		{"", "", "", "p1,p2 ada password"},
		{"", "", "test", "t1"},
		{"", "", "none", defaultListen},
		{"", "env", "prod", "env"},
		{"-b flag", "env", "prod", "flag"},
		{"-b flag", "", "missing", "flag"},
		{"--profile prod", "env", "test", "p1,p2 ada password"},
		{"--profile none", "", "test", defaultListen},
		{"--user bob", "", "", "p1,p2 bob"},
		{"--profile prod -b p2:9092", "", "", "p2:9092 ada password"},
		{"--profile prod -b p2,x", "", "", "x:9092 is not a broker of profile prod, whose credentials go only to p1,p2: leave out --brokers or --profile"},
		{"--profile=", "", "", "--profile is empty: name a profile, or none"},
		{"", "", "missing", `unknown profile "missing": use one of prod, test (chosen by MILLRACE_PROFILE)`},
	} {
		t.Setenv(profile.BrokersVariable, c.brokersVariable)
		t.Setenv(profile.NameVariable, c.profileVariable)
		var r remote
		var command cobra.Command
		r.flags(&command)
		if err := command.ParseFlags(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		err := r.resolve(command.Flags())
		_, password := filepath.Split(r.security.password.path)
		got := strings.TrimSpace(r.brokers + " " + r.security.user + " " + password)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
