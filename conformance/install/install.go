//go:build unix

// Package install brings other people's programs to the tests: fetched once, by their package names, and
// kept in the user's cache. A test whose program cannot be had is skipped by name; with CI=true it fails.
package install

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// stepTime bounds one step of an installation.
const stepTime = 10 * time.Minute

// shortLivedJVM spares Maven and javac the optimizing compiler, which does not pay in a few seconds.
const shortLivedJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

// Python compiles only the modules that a test imports, once, and keeps them out of the checkout.
func init() {
	if cache, err := os.UserCacheDir(); err == nil {
		os.Unsetenv("PYTHONDONTWRITEBYTECODE")
		os.Setenv("PYTHONPYCACHEPREFIX", filepath.Join(cache, "millrace-conformance", "bytecode"))
	}
}

// Once returns a folder that holds a copy of the files and what the steps, commands run in it, add to
// them. The folder is named by the files' content, so the steps run again only when a file changes.
func Once(t testing.TB, client string, files []string, steps ...[]string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		Missing(t, "%s: there is no folder to keep it in: %v", client, err)
	}
	sum := sha256.New()
	contents := map[string][]byte{}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		contents[filepath.Base(f)] = b
		fmt.Fprintf(sum, "%s %d\n%s", filepath.Base(f), len(b), b)
	}
	dir := filepath.Join(cache, "millrace-conformance", fmt.Sprintf("%s-%x", client, sum.Sum(nil)[:6]))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		Missing(t, "%s: %v", client, err)
	}
	defer lock(t, dir)()
	if _, err := os.Stat(filepath.Join(dir, "complete")); err == nil {
		return dir
	}
	for name, b := range contents {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range steps {
		run(t, client, dir, step)
	}
	if err := os.WriteFile(filepath.Join(dir, "complete"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

func run(t testing.TB, client, dir string, step []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), stepTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, step[0], step[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "JAVA_TOOL_OPTIONS="+os.Getenv("JAVA_TOOL_OPTIONS")+" "+shortLivedJVM)
	if out, err := cmd.CombinedOutput(); err != nil {
		Missing(t, "%s is not installed and cannot be: %s: %v\n%s", client, strings.Join(step, " "), err, out)
	}
}

// Need returns the path of a program, or ends the test as Missing does.
func Need(t testing.TB, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		Missing(t, "%s is not installed", program)
	}
	return path
}

// Missing skips a test that lacks a program. With CI=true it fails the test, so that a green run has left nothing out.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
