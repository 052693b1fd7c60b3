package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cli/internal/profile"
)

// ownProfiles gives the test an empty store, and a working directory with the file "password".
// It returns a function that runs a command line.
func ownProfiles(t *testing.T) func(line string) outcome {
	t.Setenv(profile.DirVariable, t.TempDir())
	t.Chdir(filepath.Dir(file(t, "password", "open-sesame")))
	return func(line string) outcome { return millrace(t, "", strings.Fields(line)...) }
}

func TestProfileCommands(t *testing.T) {
	do := ownProfiles(t)
	password, _ := filepath.Abs("password")
	do("profile list -o json").want(t, 0, "[]")
	do("profile create prod -b prod.invalid --tls --user ada --password-file password").want(t, 0)
	do("profile show").want(t, 2, "no profile is in use")
	do("profile use prod").want(t, 0)
	do("profile list").want(t, 0, "prod     prod.invalid  ada   yes")
	do("profile show").want(t, 0, "--password-file  "+password)
	do("__complete topic list --profile p").want(t, 0, "prod")
	for line, message := range map[string]string{
		"create prod -b x":                         "exists",
		"create ../x -b x":                         "cannot be named",
		"create none -b x":                         "reserved",
		"create x":                                 "--brokers is empty",
		"create x -b x --tls-ca password":          "no certificate",
		"create x -b x --user a --password-file -": "name a file",
		"use pord":                                 "use one of prod",
		"delete ../profiles/prod":                  "unknown profile",
	} {
		do("profile "+line).want(t, 2, message)
	}
	store, _ := profile.Open()
	if text, err := os.ReadFile(store.Path("prod")); err != nil || strings.Contains(string(text), "sesame") {
		t.Errorf("stored %s: %v", text, err)
	}
	for text, message := range map[string]string{"{": "not a JSON object", "null": "no brokers", `{"tsl": "true"}`: `unknown key "tsl"`} {
		if err := os.WriteFile(store.Path("prod"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		do("profile show prod").want(t, 2, store.Path("prod"), message)
		do("profile list").want(t, 0, message)
	}
	do("profile delete prod").want(t, 0)
	if current, err := store.Current(); current != profile.None {
		t.Errorf("%q is current after its deletion: %v", current, err)
	}
	t.Setenv(profile.BrokersVariable, "env.invalid")
	do("profile use none").want(t, 0, "MILLRACE_BROKERS takes precedence")
}

// TestRunNeedsProfileFlag: a pipeline reaches a cluster only if its own command line says so.
func TestRunNeedsProfileFlag(t *testing.T) {
	do := ownProfiles(t)
	addr, _ := server(t, t.TempDir())
	do("profile create prod -b "+addr).want(t, 0)
	do("profile use prod").want(t, 0)
	path := file(t, "p.yaml", `pipeline: p
sources: {in: {file: password, format: lines}}
sinks: {out: {from: in, topic: out, format: json}}`)
	run := "run " + path + " --sync os --listen none --admin-listen none --data "
	do(run+"a").want(t, 0, "uses the built-in log", "add --profile prod")
	do("consume out").want(t, 1, "the address comes from profile prod")
	t.Setenv(profile.BrokersVariable, addr)
	do(run+"b").want(t, 0, "uses the built-in log", "add --brokers "+addr)
	do("consume out").want(t, 1, "the address comes from MILLRACE_BROKERS")
	do(run+"c --profile prod --rack r").want(t, 2, "as a client")
	do(run+"c --profile prod").want(t, 0, "log at "+addr)
	do("plan --profile prod "+path).want(t, 0)
	do("consume out").want(t, 0, "open-sesame")
	do("topic list --user ada --password-file password").want(t, 1, "the address comes from MILLRACE_BROKERS")
}
