package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The unit hid the kernel's boot id, so that every crash counted as a power cut: with --sync
// interval, a cluster that was killed had no leaders afterwards.
func TestServiceUnitShowsWhatTheNodeReads(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	t.Parallel()
	unit, err := os.ReadFile("../docs/systemd/millrace.service")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := confined(string(unit), t.TempDir(), "true").CombinedOutput(); err != nil {
		t.Skipf("needs unshare, setpriv and the right to mount /proc: %v: %s", err, out)
	}
	bin := program(t)
	run := func(unit string) (m *member, log string) {
		data, etc := t.TempDir(), t.TempDir()
		m = &member{addr: ownAddress(t), admin: ownAddress(t)}
		if err := os.WriteFile(filepath.Join(etc, "admin.password"), []byte("correct horse"), 0o600); err != nil {
			t.Fatal(err)
		}
		millrace(t, "", "cert", "init", "--dir", etc).want(t, 0)
		command := strings.NewReplacer("/etc/millrace", etc, "/var/lib/millrace", data, "127.0.0.1:9092", m.addr, "0.0.0.0:9093", "127.0.0.1:0").Replace(serviceCommand(t))
		cmd := confined(unit, data, append([]string{bin}, strings.Fields(command+" --sync interval --node-listen 127.0.0.1:0 --admin-listen "+m.admin)...)...)
		stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
		if err != nil {
			t.Fatal(err)
		}
		defer stderr.Close()
		cmd.Stderr = stderr
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		m.untilPage(t, "/readyz", "ready\n")
		text, _ := os.ReadFile(stderr.Name())
		return m, string(text)
	}

	const warning = "boot_id"
	m, log := run(string(unit))
	if strings.Contains(log, warning) {
		t.Errorf("under the unit:\n%s", log)
	}
	m.untilPage(t, "/metrics", "process_start_time_seconds")
	if _, log := run("ProcSubset=pid\n" + string(unit)); !strings.Contains(log, warning) {
		t.Errorf("no warning without the boot id:\n%s", log)
	}
}

// confined returns a command that sees the file systems as systemd would mount them for a unit,
// and has no privileges. It keeps data writable, and does not filter system calls.
func confined(unit, data string, args ...string) *exec.Cmd {
	setting := func(key, unset string) string {
		if m := regexp.MustCompile(`(?m)^` + key + `=(.+)$`).FindStringSubmatch(unit); m != nil {
			return m[1]
		}
		return unset
	}
	options := "hidepid=" + setting("ProtectProc", "off")
	if setting("ProcSubset", "all") == "pid" {
		options += ",subset=pid"
	}
	script := fmt.Sprintf(`mount -t proc -o %s proc /proc; mount --bind "$0" "$0"; `, options)
	if setting("ProtectKernelTunables", "false") == "true" {
		script += "if test -d /proc/sys; then mount --bind -o ro /proc/sys /proc/sys; fi; "
	}
	if setting("ProtectSystem", "false") == "strict" {
		script += "mount -o remount,bind,ro /; "
	}
	script += `exec setpriv --no-new-privs --bounding-set=-all --inh-caps=-all "$@"`
	return exec.Command("unshare", append([]string{"--map-root-user", "--mount", "--pid", "--kill-child", "sh", "-ec", script, data}, args...)...)
}
