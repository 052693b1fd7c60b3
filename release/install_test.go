package main

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestDeb(t *testing.T) {
	t.Parallel()
	need(t, "dpkg", "useradd", "setpriv")
	inSandbox(t, "deb.sh", "package.sh")
}

func TestRPM(t *testing.T) {
	t.Parallel()
	need(t, "rpm", "useradd", "setpriv")
	inSandbox(t, "rpm.sh", "package.sh")
}

func TestImage(t *testing.T) {
	t.Parallel()
	need(t, "podman", "crun", "curl")
	inSandbox(t, "image.sh")
}

// inSandbox runs scripts from testdata as root, without changing this system: see sandbox.sh.
func inSandbox(t *testing.T, scripts ...string) {
	t.Helper()
	need(t, "unshare", "ip", "bash")
	for _, name := range []string{"/usr/bin/millrace", "/etc/millrace", "/var/lib/millrace"} {
		if _, err := os.Stat(name); err == nil {
			t.Skipf("needs a system without Millrace, but %s exists", name)
		}
	}
	dist := hostRelease(t)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	sandbox := func(scripts ...string) ([]byte, error) {
		c := exec.CommandContext(ctx, "unshare", "--mount", "--net", "--pid", "--kill-child", "bash", "sandbox.sh", t.TempDir(), dist)
		c.Args, c.Dir = append(c.Args, scripts...), "testdata"
		c.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp", "VERSION=" + testVersion}
		return c.CombinedOutput()
	}
	if out, err := sandbox(); err != nil {
		t.Skipf("needs root, namespaces and overlayfs: %s", out)
	}
	if out, err := sandbox(scripts...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
