package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const missingFile = `pipeline: missing
sources:
  rows: {file: /no/such/file.txt, format: lines}
sinks:
  out: {from: rows, stdout: {}}
`

// TestNothingToSum: a run that could not begin says why, in one sentence, and does
// not print a table of zeros after it.
func TestNothingToSum(t *testing.T) {
	t.Parallel()
	o := millrace(t, "", "run", file(t, "missing.yaml", missingFile), "--data", t.TempDir(), "--listen", "none")
	o.want(t, 1, "/no/such/file.txt", "check the path")
	if strings.Contains(o.stderr, "ROWS IN") {
		t.Errorf("a summary of nothing:\n%s", o.stderr)
	}
}

// TestPortInUseLeavesNothing: a run that never had a log leaves no directory behind.
func TestPortInUseLeavesNothing(t *testing.T) {
	addr, _ := server(t, t.TempDir())
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	path := filepath.Join(t.TempDir(), "counts.yaml")
	if err := os.WriteFile(path, fmt.Appendf(nil, countPipeline, 10), 0o644); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "run", path, "--listen", addr).want(t, 1, "in use", "--listen", "--brokers "+addr)
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestSameWorkerTwice: of two processes with one worker's name the later continues,
// and the earlier says why it ended.
func TestSameWorkerTwice(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	path := file(t, "endless.yaml", strings.Replace(fmt.Sprintf(countPipeline, 0), "rows: 0\n", "rate: 2000\n", 1))
	first := start(t, "run", path, "--data", t.TempDir(), "--brokers", addr)
	first.untilRows(t)
	second := start(t, "run", path, "--data", t.TempDir(), "--brokers", addr)
	if status := first.status(t); status != 1 || !strings.Contains(first.stderr.String(), "another process runs worker 0 of pipeline counts") {
		t.Errorf("the first ended with %d:\n%s", status, first.stderr.String())
	}
	second.untilRows(t)
	if status := second.stop(t); status != 0 {
		t.Errorf("the second ended with %d:\n%s", status, second.stderr.String())
	}
}

const copyPipeline = `pipeline: copy
sources:
  rows: {file: %s, format: lines}
operators:
  some: {from: rows, filter: 'line != "no"'}
sinks:
  out: {from: some, file: %s, format: json}
`

// TestRunTwice: every run left its directory in the temporary folder, and the second one
// without --data silently appended all its results to those of the first.
func TestRunTwice(t *testing.T) {
	dir, tmp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", tmp)
	in, out := filepath.Join(dir, "in.txt"), filepath.Join(dir, "out.txt")
	if err := os.WriteFile(in, []byte("a\nb\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	path := file(t, "copy.yaml", fmt.Sprintf(copyPipeline, in, out))
	first := millrace(t, "", "run", path, "--listen", "none")
	first.want(t, 0, "2 rows in", "this run saved no state")
	millrace(t, "", "run", path, "--listen", "none").want(t, 1, out+" has the results of an earlier run", "--drop-state")
	millrace(t, "", "run", path, "--listen", "none", "--drop-state", "all").want(t, 0, "2 rows in")
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestNoRowsSaysWhy: "0 rows in" looked like a bug.
func TestNoRowsSaysWhy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in, empty := filepath.Join(dir, "in.txt"), filepath.Join(dir, "empty.txt")
	for name, text := range map[string]string{in: "no\nno\n", empty: ""} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(from string) outcome {
		path := file(t, "copy.yaml", fmt.Sprintf(copyPipeline, from, filepath.Join(dir, "out.txt")))
		return millrace(t, "", "run", path, "--listen", "none", "--data", dir+"/data")
	}
	run(empty).want(t, 0, "0 rows in", empty+" is empty")
	run(in).want(t, 0, "2 rows in", "some received 2 rows and emitted none")
	run(in).want(t, 0, "0 rows in", in+" was read to its end by an earlier run")
}

// The summary of a run over a single row said "1 rows in".
func TestSummaryOfOneRow(t *testing.T) {
	t.Parallel()
	path := file(t, "copy.yaml", fmt.Sprintf(copyPipeline, file(t, "in.txt", "no\n"), filepath.Join(t.TempDir(), "out.txt")))
	millrace(t, "", "run", path, "--listen", "none").want(t, 0, "copy: 1 row in, 0 out", "received 1 row and")
}

// With --brokers the run advised a new --data, although the positions are on the brokers.
func TestAdviceToReadAgainWorksWithBrokers(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	text := fmt.Sprintf(copyPipeline, file(t, "in.txt", "a\n"), filepath.Join(t.TempDir(), "out.txt"))
	run := func(text string) outcome {
		return millrace(t, "", "run", file(t, "copy.yaml", text), "--brokers", addr)
	}
	run(text).want(t, 0, "1 row in")
	run(text).want(t, 0, "0 rows in", "to read it again, use `millrace pipeline rewind ", " --to earliest` with the run's --data or --brokers\n")
	millrace(t, "", "pipeline", "rewind", file(t, "copy.yaml", text), "--to", "earliest", "--brokers", addr, "--yes").want(t, 0)
	run(text).want(t, 0, "1 row in")
}

// A run on brokers resumed, but said that it appends all its results again.
func TestARunOnBrokersDoesNotClaimToStartFromScratch(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	path := file(t, "copy.yaml", fmt.Sprintf(copyPipeline, file(t, "in.txt", "a\n"), filepath.Join(t.TempDir(), "out.txt")))
	for range 2 {
		if o := millrace(t, "", "run", path, "-b", addr, "--admin-listen", "none"); o.status != exitOK || strings.Contains(o.stderr, "from scratch") {
			t.Errorf("status %d:\n%s", o.status, o.stderr)
		}
	}
}
