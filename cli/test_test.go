package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const tested = `pipeline: tested
sources: {rows: {topic: rows, schema: {a: int64}}}
sinks: {out: {from: rows, topic: out}}
tests:
  - {name: Right, steps: [{in: {rows: [{a: 1}]}}, {expect: {out: [{a: 1}]}}]}
  - {name: wrong, steps: [{in: {rows: [{a: 1}]}}, {expect: {out: [{a: 2}]}}]}
`

func TestTestCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"pipelines/tested.yaml":   tested,
		"pipelines/deep/bare.yml": "pipeline: bare\nsources: {rows: {topic: rows, schema: {a: int64}}}\nsinks: {out: {from: rows, topic: out}}\n",
		"pipelines/compose.yaml":  "services: {}\n",
		"empty/compose.yaml":      "services: {}\n",
		"unfit.yaml":              "pipeline: unfit\nsources: {rows: {topic: rows, schema: {a: int64}}}\nsinks: {out: {from: rows, topic: out}}\ntests:\n  - {name: x, steps: [{in: {rows: [{a: x}]}}]}\n",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args   []string
		status int
		says   []string
	}{
		{[]string{"pipelines/tested.yaml"}, 1, []string{"ok    Right", "FAIL  wrong", "tested.yaml:6:66: sink out", "~ 1, not 2", "1 of 2 tests failed"}},
		{[]string{"pipelines", "--run", "right"}, 0, []string{"bare.yml has no tests", "1 test passed"}},
		{[]string{"pipelines", "--run", "none"}, 2, []string{`no test has "none" in its name; the tests are: Right, wrong`}},
		{[]string{"pipelines/deep/bare.yml"}, 0, []string{"has no tests"}},
		{[]string{"unfit.yaml", "pipelines/tested.yaml"}, 2, []string{"unfit.yaml:5:40: a: \"x\" is not an int64 [test-value]", "ok    Right"}},
		{[]string{"empty"}, 2, []string{"no pipeline file in the folder empty"}},
		{[]string{"missing.yaml"}, 2, []string{"pipeline file missing.yaml does not exist"}},
		{nil, 2, []string{"test needs a pipeline file"}},
	} {
		millrace(t, "", append([]string{"test"}, c.args...)...).want(t, c.status, c.says...)
	}
}

// TestTestUpdate: --update writes what came, and leaves the rest of the file alone.
func TestTestUpdate(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("tested.yaml", []byte(tested), 0o600); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "test", "--update", "--run", "right", "tested.yaml").want(t, 0, "1 test passed")
	millrace(t, "", "test", "--update", "tested.yaml").want(t, 0, "updated the expected rows of 1 sink", "2 tests passed")
	want := strings.Replace(tested, "{out: [{a: 2}]}", "{out: [{a: 1}]}", 1)
	if got, err := os.ReadFile("tested.yaml"); err != nil || string(got) != want {
		t.Errorf("%v, the file is\n%s\nwant\n%s", err, got, want)
	}
	millrace(t, tested, "test", "--update", "-").want(t, 2, "--update needs a file")
}
