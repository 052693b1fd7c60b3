//go:build unix

package install

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Conda returns the prefix of an environment with packages of conda-forge, such as "mosquitto=2".
func Conda(t testing.TB, packages ...string) string {
	t.Helper()
	return Shared(t, "conda-"+strings.Join(packages, "-"), func(prefix string) {
		run(t, packages[0], "", append([]string{Need(t, "micromamba"), "create", "-y", "-q", "--no-pyc", "-p", prefix, "--override-channels", "-c", "conda-forge"}, packages...))
	})
}

// Shared returns the folder of a name, and calls create unless an earlier test has. It lies where every user
// can reach it, since some servers refuse to run as root.
func Shared(t testing.TB, name string, create func(dir string)) string {
	t.Helper()
	dir := filepath.Join("/var/tmp", "millrace-"+strings.NewReplacer("=", "-", ".", "_").Replace(name))
	defer lock(t, dir)()
	if _, err := os.Stat(filepath.Join(dir, "complete")); err == nil {
		return dir
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	create(dir)
	if err := os.WriteFile(filepath.Join(dir, "complete"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Python returns an interpreter that has the packages of requirements.txt in this folder.
func Python(t testing.TB) string {
	t.Helper()
	dir := Venv(t, "python", inCheckout(t, "conformance/install/requirements.txt"))
	return filepath.Join(dir, "venv", "bin", "python")
}

// Venv is Once for a virtual environment, in the subfolder venv. One of the files is its requirements.txt.
func Venv(t testing.TB, client string, files ...string) string {
	t.Helper()
	Need(t, "python3")
	// pyenv chooses the interpreter by this file in the working directory.
	return Once(t, client, append(files, inCheckout(t, ".python-version")),
		[]string{"python3", "-m", "venv", "venv"}, []string{"venv/bin/pip", "install", "--quiet", "--no-compile", "-r", "requirements.txt"})
}

// inCheckout returns the path of a file of the repository.
func inCheckout(t testing.TB, name string) string {
	t.Helper()
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(root, name)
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
