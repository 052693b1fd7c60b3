package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// folders are the examples that need no program but millrace.
func folders(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*/pipeline.yaml")
	if err != nil || len(files) < 2 {
		t.Fatalf("found the examples %v, %v", files, err)
	}
	var all []string
	for _, file := range files {
		dir := filepath.Dir(file)
		if _, err := os.Stat(filepath.Join(dir, "main.go")); err != nil {
			all = append(all, dir)
		}
	}
	return all
}

// TestPipelinesPassTheirTests: every example has tests, and nothing that lint warns of.
func TestPipelinesPassTheirTests(t *testing.T) {
	t.Parallel()
	files := []string{"../pipeline.example.yaml"}
	for _, dir := range folders(t) {
		files = append(files, filepath.Join(dir, "pipeline.yaml"))
	}
	for _, file := range files {
		if printed, _ := millrace(t, "test", file); !strings.Contains(printed, "passed") {
			t.Errorf("%s: %s", file, printed)
		}
		if printed, _ := millrace(t, "lint", file); !strings.Contains(printed, "0 warnings") {
			t.Errorf("%s: %s", file, printed)
		}
	}
}

// TestPipelinesPrintWhatTheirReadmeShows runs each example as its README says: the first
// block is the command, the second one what it prints.
func TestPipelinesPrintWhatTheirReadmeShows(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup // all at once: they mostly wait
	for _, dir := range folders(t) {
		if !slices.Contains([]string{"webhook", "clicks-to-parquet", "database-copy", "postgres", "postgres-to-iceberg", "many-workers", "router"}, dir) { // they do not end, and have their own tests
			running.Go(func() { t.Run(dir, func(t *testing.T) { printsWhatItsReadmeShows(t, dir) }) })
		}
	}
	running.Wait()
}

// keptData returns the directory that a run without --data has kept, and removes it after the test.
func keptData(t *testing.T, summary string) string {
	m := regexp.MustCompile(`millrace server --data (\S+)`).FindStringSubmatch(summary)
	if m == nil {
		t.Fatalf("the summary names no directory:\n%s", summary)
	}
	t.Cleanup(func() { os.RemoveAll(m[1]) })
	return m[1]
}

func printsWhatItsReadmeShows(t *testing.T, dir string) {
	shown := blocks(t, filepath.Join(dir, "README.md"), "")
	const program = "millrace "
	command, ok := strings.CutPrefix(shown[0][len(shown[0])-1], program)
	if !ok || shown[0][0] != "cd examples/"+dir || len(shown) < 2 {
		t.Fatalf("README.md begins with %q, want cd, %q and what that prints", shown[0], program)
	}
	printed, summary := millraceIn(t, dir, append(strings.Fields(command), "--listen", "none", "--admin-listen", "none")...)
	keptData(t, summary)
	columns, rows := tableRows(printed)
	wantColumns, want := tableRows(strings.Join(shown[1], "\n"))
	if columns != wantColumns || !slices.Equal(rows, want) {
		t.Errorf("printed\n%s\nREADME.md shows\n%s", printed, strings.Join(shown[1], "\n"))
	}
}
