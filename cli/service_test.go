package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestServiceUnit starts the command of the unit that docs/ has. Over its local listener
// every user of the machine could once set the administrator's password.
func TestServiceUnit(t *testing.T) {
	t.Parallel()
	command := serviceCommand(t)
	etc := t.TempDir()
	millrace(t, "", "cert", "init", "--dir", etc).want(t, 0)
	password := filepath.Join(etc, "admin.password")
	if err := os.WriteFile(password, []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	local := testseed.FreeAddress(t)
	command = strings.NewReplacer("/etc/millrace", etc, "/var/lib/millrace", t.TempDir(), "127.0.0.1:9092", local, "0.0.0.0:9093", "127.0.0.1:0").Replace(command)
	start(t, append(strings.Fields(command), "--admin-listen", "none")...).until(t, "listening on")

	millrace(t, "", "user", "password", "admin", "-b", local).want(t, 1, "--user")
	millrace(t, "", "topic", "list", "-b", local).want(t, 1, "--user")
	millrace(t, "", "topic", "create", "orders", "-b", local, "--user", "admin", "--password-file", password).want(t, 0, "created orders")
}

// serviceCommand returns the unit's arguments, with the optional TLS flags enabled.
func serviceCommand(t *testing.T) string {
	find := func(file, pattern string) string {
		text, err := os.ReadFile("../docs/systemd/" + file)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no %s (%v)", file, pattern, err)
		}
		return strings.ReplaceAll(string(match[1]), "\\\n", "")
	}
	return os.Expand(find("millrace.service", `ExecStart=\S+ (.*)`), func(name string) string {
		return find("millrace.env", name+`="([^"]*)"`)
	})
}
