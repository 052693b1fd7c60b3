package browser

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/kafka"
)

// commandTime only ends a command that hangs.
const commandTime = 15 * time.Minute

var (
	only        = flag.String("browser.files", "*.test.js", "run the browser tests in the files that match this `glob`")
	screenshots = flag.String("browser.screenshots", "", "save a picture of every page in this `directory`")
)

func TestMain(m *testing.M) {
	defer install.Remove()
	m.Run()
}

func TestTypes(t *testing.T) { run(t, workspace(t), "npm", "run", "types") }

func TestLintAndFormat(t *testing.T) { run(t, workspace(t), "npm", "run", "lint") }

func TestUnits(t *testing.T) { nodeTest(t, workspace(t), "unit/*.test.js") }

func TestPages(t *testing.T) { nodeTest(t, pageWorkspace(t), *only) }

// TestPagesOnKafka repeats the files that work on any log. Each gets its own broker.
func TestPagesOnKafka(t *testing.T) {
	dir := pageWorkspace(t)
	files, err := filepath.Glob("*.anylog.test.js")
	check(t, err)
	for _, file := range files {
		if wanted, _ := filepath.Match(*only, file); wanted { // TestPages reports a bad pattern
			t.Run(file, func(t *testing.T) {
				t.Setenv("KAFKA", kafka.Start(t, kafka.Options{Brokers: 1}).Brokers())
				nodeTest(t, dir, file)
			})
		}
	}
}

// pageWorkspace is workspace, and sets the variables that harness.js reads.
func pageWorkspace(t *testing.T) string {
	t.Helper()
	t.Setenv("CHROMIUM", install.Need(t, "chromium"))
	dir := workspace(t)
	program, err := install.Millrace()
	check(t, err)
	t.Setenv("MILLRACE", program)
	if *screenshots != "" {
		path, err := filepath.Abs(*screenshots)
		check(t, err)
		t.Setenv("SCREENSHOTS", path)
	}
	return dir
}

// workspace copies what the tests read from the checkout to where Node finds the installed packages.
// It returns the copy of this directory.
func workspace(t *testing.T) string {
	t.Helper()
	install.Need(t, "node")
	tools := install.Once(t, "browser", []string{"package.json"},
		[]string{install.Need(t, "npm"), "install", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts"})
	root := t.TempDir()
	dir := filepath.Join(root, "conformance", "browser")
	check(t, os.CopyFS(dir, os.DirFS(".")))
	check(t, os.CopyFS(filepath.Join(root, "internal", "console", "web"), os.DirFS("../../internal/console/web")))
	example, err := os.ReadFile("../../pipeline.example.yaml")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(root, "pipeline.example.yaml"), example, 0o644))
	for _, name := range []string{"node_modules", "package.json"} {
		check(t, os.Symlink(filepath.Join(tools, name), filepath.Join(root, name)))
	}
	return dir
}

// nodeTest runs the tests in the files that match glob, two files at a time: they mostly wait.
func nodeTest(t *testing.T, dir, glob string) {
	t.Helper()
	files, err := filepath.Glob(glob)
	check(t, err)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", glob)
	}
	flags := []string{"--test", "--test-reporter=spec", "--test-concurrency=2"}
	run(t, dir, "node", append(flags, files...)...)
}

func run(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, t.Output(), t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it ends its children
	cmd.WaitDelay = 10 * time.Second
	check(t, cmd.Run())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
