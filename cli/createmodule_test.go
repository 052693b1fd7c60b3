package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func createModule(t *testing.T, args ...string) (output string, status int) {
	var out strings.Builder
	status = Run(t.Context(), append([]string{"create"}, args...), strings.NewReader(""), &out, &out)
	return out.String(), status
}

const module = "github.com/millrace/millrace"

func TestCreateModule(t *testing.T) {
	t.Parallel()
	clone, dir := filepath.Join(t.TempDir(), "my clone"), filepath.Join(t.TempDir(), "My Ops")
	if err := os.Mkdir(clone, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"go.mod": "module " + module + "\n\ngo 1.26.0\n\nrequire a.example/b v1.0.0\n\nrequire (\n\tc.example/d v0.1.0 // indirect\n)\n\ntool (\n\tc.example/d/vet\n)\n",
		"go.sum": "sums\n",
	} {
		if err := os.WriteFile(filepath.Join(clone, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"--go", dir}, 0, "go test && go run . run pipeline.yaml"}, // the working directory is in a clone
		{[]string{"--go", dir}, 2, "Dockerfile already exists"},
		{[]string{"--go", dir, "--force", "--clone", clone}, 0, "builds against " + clone},
		{[]string{"--go", filepath.Join(clone, "inside")}, 0, "builds against " + clone},
		{[]string{"--go", clone, "--force"}, 2, "is the clone itself"},
		{[]string{"--go", dir, "--clone", dir}, 2, "is no clone of Millrace"},
		{[]string{"--go", dir, "--demo"}, 2, "--go takes"},
		{[]string{"--go", ""}, 2, "--go takes"},
		{[]string{"--demo", "--clone", clone}, 2, "--clone needs --go"},
	} {
		if out, status := createModule(t, c.args...); status != c.status || !strings.Contains(out, c.want) {
			t.Errorf("%q: status %d\n%s", c.args, status, out)
		}
	}
	for name, want := range map[string]string{
		"go.mod": "module example.com/my_ops\n\ngo 1.26.0\n\nrequire " + module + " v0.0.0\n\nreplace " + module + " => " + strconv.Quote(clone) +
			"\n\nrequire (\n\ta.example/b v1.0.0 // indirect\n\tc.example/d v0.1.0 // indirect\n)\n",
		"go.sum":        "sums\n",
		"pipeline.yaml": "\npipeline: my_ops\n",
		"Dockerfile":    "docker build -t my_ops:v1 .",
		"main.go":       "// Command my_ops is",
	} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); !strings.Contains(string(text), want) {
			t.Errorf("%s: %v\n%s", name, err, text)
		}
	}
}

// TestCreatedModuleBuilds does what create --go suggests.
func TestCreatedModuleBuilds(t *testing.T) {
	testseed.Compiler(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "mine")
	if out, status := createModule(t, "--go", dir); status != 0 {
		t.Fatal(out)
	}
	// The module must resolve from the module cache. It compiles in a workspace with the clone, whose packages are then in the build cache.
	work := filepath.Join(t.TempDir(), "go.work")
	clone, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		work string
		args []string
		want string
	}{
		{"off", []string{"list", "-deps", "-test"}, module + "/engine"},
		{work, []string{"work", "init", dir, clone}, ""},
		{work, []string{"test"}, "ok"},
		{work, strings.Fields("run . lint pipeline.yaml"), "pipeline mine is valid"},
		{work, strings.Fields("run . run pipeline.yaml --listen none --admin-listen none"), "last_value"},
	} {
		cmd := exec.CommandContext(t.Context(), "go", c.args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK="+c.work)
		if c.work == "off" { // a workspace also reads the go.mod of modules that no build has fetched
			cmd.Env = append(cmd.Env, "GOPROXY=off")
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), c.want) {
			t.Fatalf("go %s: %v\n%s", c.args, err, out)
		}
	}
}
