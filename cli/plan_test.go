package cli

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

const countedPipeline = `pipeline: counted
sources:
  clicks: {topic: clicks, schema: {user: string, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s}}
operators:
  NAME: {from: clicks, aggregate: {by: [user], window: {tumbling: 1h}, compute: {clicks: COMPUTE}}}
sinks:
  counts: {from: NAME, topic: counts}
`

// counted is the pipeline with one operator.
func counted(t *testing.T, operator, compute string) string {
	t.Helper()
	return file(t, "p.yaml", strings.NewReplacer("NAME", operator, "COMPUTE", compute).Replace(countedPipeline))
}

// TestPlan: plan and run decide alike about state, and looking at a data directory changes
// no file of it.
func TestPlan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr := ownAddress(t)
	pipeline := counted(t, "hourly", "count()")
	millrace(t, "", "plan", pipeline).want(t, exitUsage, "--data or --brokers")
	millrace(t, "", "plan", pipeline, "--data", filepath.Join(dir, "none")).want(t, exitUsage, "none")

	b := start(t, "run", pipeline, "--data", dir, "--listen", addr, "--admin-listen", "none")
	b.until(t, "running counted")
	millrace(t, `{"user": "ann", "at": 1767225600000}`+"\n"+`{"user": "bob", "at": 1767225600000}`+"\n", "produce", "clicks", "--brokers", addr).want(t, 0)
	testwait.For(t, func() error {
		o := millrace(t, "", "plan", pipeline, "--brokers", addr)
		o.want(t, 0)
		return holdsAll(o.stdout, "kept")
	})
	millrace(t, "", "plan", pipeline, "--data", dir).want(t, exitFailed, "in use by another process", "--brokers")
	b.stop(t)

	before := filesOf(t, dir)
	for _, test := range []struct {
		name, compute string
		args          []string
		status        int
		says          []string
	}{
		{"hourly", "count()", nil, exitOK, []string{"hourly    kept         2"}},
		{"renamed", "count()", nil, exitFailed, []string{"hourly    lost           2  no operator", "renamed   rebuilt", "`was: hourly`", "--drop-state hourly", "run would not start"}},
		{"renamed", "count()", []string{"-o", "json"}, exitFailed, []string{`"operator": "hourly"`, `"state": "lost"`, `"entries": 2`, `"refused": true`}},
		{"hourly", "count(user)", nil, exitFailed, []string{"hourly    needs rebuild", "clicks again from", "about 2 rows", "go back", "--rebuild-state hourly", "--drop-state hourly"}},
		{"hourly", "count(user)", []string{"--rebuild-state", "hourly"}, exitOK, []string{"hourly    rebuilt", "about 2 rows"}},
		{"hourly", "count(user)", []string{"--drop-state", "hourly"}, exitOK, []string{"hourly    lost"}},
	} {
		args := append([]string{"plan", counted(t, test.name, test.compute), "--data", dir}, test.args...)
		millrace(t, "", args...).want(t, test.status, test.says...)
	}
	if after := filesOf(t, dir); after != before {
		t.Errorf("plan has changed files:\n%s\nwere\n%s", after, before)
	}
	addr, node := server(t, dir)
	millrace(t, "", "topic", "trim", "clicks", "--before", "1", "--brokers", addr).want(t, 0)
	millrace(t, "", "plan", counted(t, "hourly", "count(user)"), "--brokers", addr).want(t, exitFailed, "about 1 row", "clicks/0 before offset 1")
	node.stop(t)

	run := []string{"run", counted(t, "renamed", "count()"), "--data", dir, "--listen", "none"}
	millrace(t, "", run...).want(t, exitFailed, "operator hourly (2 entries)", "`was: hourly`", "--drop-state hourly")
	b = start(t, append(run, "--drop-state", "hourly", "--drop-state", "renamed", "--verbose")...)
	b.until(t, "operator hourly is lost")
	b.stop(t)
}

// filesOf is every file below a directory with what it holds.
func filesOf(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		b.WriteString(path + " " + info.ModTime().String() + " " + fmt.Sprintf("%x", sha256.Sum256(text)) + "\n")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}
