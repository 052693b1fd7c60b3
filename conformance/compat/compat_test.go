//go:build unix

package compat

import (
	"go/build"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/upgradesteps"
)

const root = "../.."

// release is the commit of the previous release.
const release = "51778e764"

func TestMain(m *testing.M) { rig.Main(m) }

func TestAnswersOfTheRelease(t *testing.T) {
	commit := resolve(t)
	then := newSession(t, commit)
	then.program = cached(t, commit, "cmd/millrace")
	then.goProgram = func(dir string) string { return cached(t, commit, dir) }
	then.runAll()

	now := newSession(t, commit)
	check(t, upgradesteps.ApplyToFiles(upgradesteps.Latest, now.tree, "pipeline.example.yaml", "examples/*/*.yaml"))
	now.program = rig.Program(t)
	now.goProgram = func(dir string) string { return buildWithToday(t, filepath.Join(now.tree, dir)) }
	now.runAll()

	for _, d := range allowed {
		then.allow(d)
	}
	for _, name := range slices.Sorted(maps.Keys(then.outputs)) {
		if was, is := then.outputs[name], now.outputs[name]; was != is {
			t.Errorf("%s\nthe release, with its allowed differences, gives\n%.1500s\ntoday's program gives\n%.1500s", name, fromDifference(was, is), fromDifference(is, was))
		}
	}
	t.Logf("compared %d outputs", len(then.outputs))
}

// fromDifference returns text from the first line in which the other differs.
func fromDifference(text, other string) string {
	for line := range strings.Lines(other) {
		rest, same := strings.CutPrefix(text, line)
		if !same {
			break
		}
		text = rest
	}
	return text
}

// resolve returns the full name of the release's commit.
func resolve(t *testing.T) string {
	out, err := exec.Command(install.Need(t, "git"), "rev-parse", "--verify", release+"^{commit}").Output()
	if err != nil {
		install.Missing(t, "the repository lacks commit %s; fetch its whole history", release)
	}
	return strings.TrimSpace(string(out))
}

// extract returns a new folder with the files of a commit.
func extract(t *testing.T, commit string) string {
	tree := t.TempDir()
	runTool(t, root, "git", "archive", "-o", filepath.Join(tree, "tree.tar"), commit)
	runTool(t, tree, "tar", "-xf", "tree.tar")
	return tree
}

// cached returns a program of a release, and builds it if the cache lacks it.
func cached(t *testing.T, commit, pkg string) string {
	cache, err := os.UserCacheDir()
	check(t, err)
	dir := filepath.Join(cache, "millrace-releases", commit)
	path := filepath.Join(dir, filepath.Base(pkg))
	if _, err := os.Stat(path); err == nil {
		return path
	}
	check(t, os.MkdirAll(dir, 0o755))
	partial, err := os.MkdirTemp(dir, "") // an interrupted build must not count
	check(t, err)
	defer os.RemoveAll(partial)
	runTool(t, extract(t, commit), "go", "build", "-o", partial, "./"+pkg)
	check(t, os.Rename(filepath.Join(partial, filepath.Base(pkg)), path))
	return path
}

// buildWithToday builds the Go files of a folder against today's library.
func buildWithToday(t *testing.T, dir string) string {
	pkg, err := build.ImportDir(dir, 0)
	check(t, err)
	path := filepath.Join(t.TempDir(), "program")
	args := []string{"build", "-o", path}
	for _, name := range pkg.GoFiles {
		args = append(args, filepath.Join(dir, name))
	}
	runTool(t, root, "go", args...)
	return path
}

func runTool(t *testing.T, dir, tool string, args ...string) {
	t.Helper()
	cmd := exec.Command(tool, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
