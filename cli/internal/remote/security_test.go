package remote

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cli/internal/term"
)

func TestPasswordsComeFromFiles(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for path, want := range map[string]string{
		file("plain", "secret"):                  "secret",
		file("newline", " two words \r\n"):       " two words ",
		"-":                                      "from stdin",
		file("empty", "\n"):                      "",
		file("large", strings.Repeat("x", 5000)): "",
		filepath.Join(dir, "missing"):            "",
		"":                                       "",
	} {
		p := PasswordFile{Name: "password-file", Path: path}
		got, err := p.Read(strings.NewReader("from stdin\n"))
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
	t.Setenv(passwordVariable, "from the environment")
	if got, err := (&PasswordFile{}).Read(nil); got != "from the environment" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := (&PasswordFile{Name: "first-user-password-file", Path: "-"}).Read(nil); err == nil || !strings.Contains(err.Error(), "--first-user-password-file") {
		t.Errorf("%v", err)
	}
}

func TestSecurityFlagsReportEveryFault(t *testing.T) {
	t.Setenv(passwordVariable, "")
	s := Security{ca: "nothing.pem", Pair: KeyPair{Cert: "c.pem"}, user: "anna", mechanism: "LOGIN"}
	_, err := s.load(nil, nil)
	for _, want := range []string{"nothing.pem", "must be used together", "a password is needed", `"LOGIN"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("nothing of %s in: %v", want, err)
		}
	}
	if _, err := (&Security{mechanism: "PLAIN"}).load(nil, nil); err == nil || !strings.Contains(err.Error(), "need --user") {
		t.Errorf("%v", err)
	}
	o, err := (&Security{serverName: "broker"}).load(nil, nil)
	if err != nil || o.Security.TLS == nil || o.Security.TLS.ServerName != "broker" || o.Security.TLS.InsecureSkipVerify {
		t.Errorf("%+v, %v", o, err)
	}
	if o, err = (&Security{}).load(nil, nil); err != nil || o.Security.TLS != nil {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestBrokersAreAddresses(t *testing.T) {
	for _, bad := range []string{"", "a:b:c", "localhost:kafka", "localhost:0", "::1"} {
		if got, err := seeds(bad); err == nil {
			t.Errorf("%q: %v", bad, got)
		}
	}
	if got, err := seeds("a, b:1 ,[::1]:9092"); err != nil || strings.Join(got, " ") != "a:9092 b:1 [::1]:9092" {
		t.Errorf("%v, %v", got, err)
	}
}

// TestExposedSecrets: a key or a password that others can read is told, once and by
// name; one that is as it should be is not.
func TestExposedSecrets(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]os.FileMode{"secret": 0o600, "group": 0o640, "world": 0o604} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(filepath.Join(dir, name), mode); err != nil { // whatever the umask is
			t.Fatal(err)
		}
	}
	var said strings.Builder
	at := func(name string) string { return filepath.Join(dir, name) }
	WarnExposed(term.New(nil, io.Discard, &said), at("secret"), at("group"), at("world"), at("group"), at("missing"), "", dir, "-")
	if got := said.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "group is a secret") || !strings.Contains(got, "mode 0604): chmod 600 "+at("world")) {
		t.Errorf("%s", got)
	}
}
