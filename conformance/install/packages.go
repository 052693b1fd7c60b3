//go:build unix

package install

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Conda returns the prefix of an environment with packages of conda-forge, such as "mosquitto=2". It lies
// where every user can read it, since some servers refuse to run as root.
func Conda(t testing.TB, packages ...string) string {
	t.Helper()
	prefix := filepath.Join("/var/tmp", "millrace-conda-"+strings.NewReplacer("=", "-", ".", "_").Replace(strings.Join(packages, "-")))
	defer lock(t, prefix)()
	if _, err := os.Stat(filepath.Join(prefix, "complete")); err == nil {
		return prefix
	}
	if err := os.RemoveAll(prefix); err != nil {
		t.Fatal(err)
	}
	run(t, packages[0], "", append([]string{Need(t, "micromamba"), "create", "-y", "-q", "--no-pyc", "-p", prefix, "--override-channels", "-c", "conda-forge"}, packages...))
	if err := os.WriteFile(filepath.Join(prefix, "complete"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return prefix
}

// Python returns an interpreter that has the packages of requirements.txt in this folder.
func Python(t testing.TB) string {
	t.Helper()
	Need(t, "python3")
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	defer lock(t, filepath.Join(os.TempDir(), "millrace-python"))()
	dir := Once(t, "python", []string{filepath.Join(root, "conformance", "install", "requirements.txt")},
		[]string{"python3", "-m", "venv", "venv"}, []string{"venv/bin/pip", "install", "--quiet", "--no-compile", "-r", "requirements.txt"})
	return filepath.Join(dir, "venv", "bin", "python")
}

// lock keeps the tests of other packages from installing the same thing at the same time.
func lock(t testing.TB, path string) (unlock func()) {
	t.Helper()
	f, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDONLY, 0o644)
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() { _ = f.Close() }
}
