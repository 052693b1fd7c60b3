package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// changeFiles is a folder whose files hold the changes of a table.
type changeFiles struct {
	t       *testing.T
	dir     string
	written int64 // the rows so far, which date each row and its file
}

func (c *changeFiles) add(name string, id, value int) {
	c.t.Helper()
	c.written++
	path, at := filepath.Join(c.dir, name+".jsonl"), time.Unix(1_700_000_000+c.written, 0)
	before, _ := os.ReadFile(path)
	change := fmt.Appendf(before, `{"op":"u","after":{"id":%d,"v":%d,"at":%q}}`+"\n", id, value, at.Format(time.RFC3339))
	if err := os.WriteFile(path, change, 0o644); err != nil {
		c.t.Fatal(err)
	}
	if err := os.Chtimes(path, at, at); err != nil {
		c.t.Fatal(err)
	}
}

// run runs the pipeline. options are further keys of the source.
func (c *changeFiles) run(options string, flags ...string) outcome {
	path := file(c.t, "p.yaml", fmt.Sprintf(`pipeline: p
sources:
  rows: {file: %q, format: debezium, schema: {id: int64, v: int64, at: timestamp}, table: id, %s}
operators:
  shown: {from: rows, map: {id: id, v: v}}
sinks: {out: {from: shown, topic: out}}
`, filepath.Join(c.dir, "*.jsonl"), options))
	args := []string{"run", path, "--data", filepath.Join(c.dir, "data"), "--listen", "none", "--admin-listen", "none", "--sync", "os"}
	return millrace(c.t, "", append(args, flags...)...)
}

func (c *changeFiles) wantTable(want ...string) {
	c.t.Helper()
	addr, _ := server(c.t, filepath.Join(c.dir, "data"))
	if got := currentRows(c.t, addr, "out"); !slices.Equal(got, want) {
		c.t.Errorf("the table has %v, want %v", got, want)
	}
}

// A change that an earlier file gained was ignored.
func TestAChangeInAnOvertakenFileNeedsAChoice(t *testing.T) {
	t.Parallel()
	for _, remedy := range []struct {
		options string
		flags   []string
		want    string
	}{
		{"", []string{"--accept-gap"}, `{"id":1,"v":2}`},
		{"event_time: at", []string{"--rebuild-state", "rows"}, `{"id":1,"v":3}`},
	} {
		c := &changeFiles{t: t, dir: t.TempDir()}
		c.add("a", 1, 1)
		c.add("b", 1, 2)
		c.run("").want(t, exitOK)
		c.add("a", 2, 7) // no other file has this key
		c.run("").want(t, exitOK)
		c.add("a", 1, 3)
		for range 2 {
			c.run("").want(t, exitFailed, "a.jsonl:3", "added after a later file", "set event_time on source rows", "--accept-gap")
		}
		c.run(remedy.options, remedy.flags...).want(t, exitOK)
		c.run(remedy.options).want(t, exitOK)
		c.wantTable(remedy.want, `{"id":2,"v":7}`)
	}
}
