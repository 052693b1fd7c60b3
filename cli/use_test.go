//go:build unix

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// sums returns a library with two aggregates.
func sums(first, second string) string {
	return fmt.Sprintf("first: {aggregate: {by: [k], compute: {sum: %q}}}\nsecond: {aggregate: {compute: {sum: %q}, by: [k]}}\n", first, second)
}

// using returns the pipeline of adding, with its operator from a library.
func using(name, label, value string) string {
	before, rest, _ := strings.Cut(adding(name, label, ""), "operators: ")
	_, after, _ := strings.Cut(rest, "\n")
	return before + "operators: {total: {$use: '" + value + "', from: in}}\n" + after
}

func TestFolderReloadsTheUsersOfALibrary(t *testing.T) {
	t.Parallel()
	addr := ownAddress(t)
	dir := folderOf(t, "a.yaml", adding("a", "a", "sum(n)"), "lib/sums.yaml", sums("sum(n)", "sum(n)"))
	template := strings.Replace(using("${TENANT}", "${TENANT}", "sums.yaml#first"), "${TENANT}-in", "'${TENANT}-in'", 1)
	s := supervise(t, dir, "", addr, "--listen", addr, "--data", t.TempDir())
	s.produce("a-in", addOne)
	s.printed("a set,a,1")

	s.reload("1 started, 0 replaced, 0 removed, 0 refused, 1 unchanged",
		"a.yaml", using("a", "a", "lib/sums.yaml#second"), "lib/tenant.yaml", template, "b.yaml", "$use: lib/tenant.yaml\n$with: {TENANT: b}")
	s.produce("b-in", addOne)
	s.printed("b set,a,1")
	if graph := s.get("/v1/pipelines/b/graph"); !strings.Contains(graph, "tenant.yaml") || !strings.Contains(graph, "sum(n)") {
		t.Errorf("the console shows %s", graph)
	}
	millrace(t, "", "lint", dir).want(t, 0, "pipeline a is valid", "pipeline b is valid")

	s.reload("0 started, 1 replaced, 0 removed, 0 refused, 1 unchanged", "lib/sums.yaml", sums("sum(n) * 10", "sum(n)"))
	s.produce("b-in", addOne)
	s.printed("b set,a,20")
	s.reload("0 replaced, 0 removed, 2 refused", "lib/sums.yaml", "-")
	s.produce("a-in", addOne)
	s.printed("a set,a,2")
}

func TestWatchFollowsUsedFiles(t *testing.T) {
	t.Parallel()
	addr := ownAddress(t)
	dir := folderOf(t, "run/a.yaml", using("a", "a", "../sums.yaml#first"), "sums.yaml", sums("sum(n)", "sum(n)"))
	s := supervise(t, dir, "run/a.yaml", addr, "--listen", addr, "--watch", "--data", t.TempDir())
	s.produce("a-in", addOne)
	s.printed("a set,a,1")
	s.path = filepath.Join(dir, "run/a.yaml")
	s.save(using("a", "a", "../later.yaml#first"), "rejected")
	s.path = filepath.Join(dir, "later.yaml")
	s.save(sums("sum(n) * 10", "sum(n)"), "restarting")
	s.produce("a-in", addOne)
	s.printed("a set,a,20")
	if n := len(s.events("restarting")); n != 1 {
		t.Errorf("%d restarts:\n%s", n, s.stderr.String())
	}
}

func TestCommandsReadUsedFiles(t *testing.T) {
	t.Parallel()
	dir := folderOf(t, "rows.jsonl", addOne+addOne, "sums.yaml", sums("sum(n)", "sum(m)"), "bad/p.yaml", using("p", "p", "../sums.yaml#second"))
	path := filepath.Join(dir, "p.yaml")
	text := strings.Replace(using("p", "p", "sums.yaml#first"), "topic: p-in", "file: '"+filepath.Join(dir, "rows.jsonl")+"'", 1) +
		"\ntests: [{name: sums, steps: [{in: {in: {$use: rows.jsonl}}}, {expect: {shown: [{sum: 3}]}}]}]"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "test", path, "--update").want(t, 0, "updated", "1 test passed")
	millrace(t, "", "query", path, "--node", "total", "-o", "csv").want(t, 0, "a,2")
	millrace(t, "", "lint", filepath.Join(dir, "bad"), "-o", "json").want(t, 2, "sums.yaml", "used at "+filepath.Join(dir, "bad", "p.yaml:4:21"))
}

// A folder skipped a tenant's file without a word, if its $use was misspelt.
func TestAFolderNamesAMisspeltUse(t *testing.T) {
	t.Parallel()
	path := file(t, "ash.yaml", "use: lib/tenant.yaml\n$with: {TENANT: ash}\n")
	millrace(t, "", "lint", filepath.Dir(path)).want(t, exitUsage, "$with needs $use")
}
