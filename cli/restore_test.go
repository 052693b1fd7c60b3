package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// restorable is a pipeline over the file in.jsonl, which is backed up and restored together with the log.
type restorable struct {
	*testing.T
	pipeline, dir string
}

func newRestorable(t *testing.T, text string) *restorable {
	r := &restorable{T: t, dir: t.TempDir()}
	r.pipeline = file(t, "p.yaml", strings.ReplaceAll(text, "DIR", filepath.ToSlash(r.dir)))
	r.must(os.Mkdir(r.path("live"), 0o755))
	return r
}

func (r *restorable) path(name string) string { return filepath.Join(r.dir, name) }

func (r *restorable) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// add appends a row to the input, and runs the pipeline.
func (r *restorable) add(row string) outcome {
	r.Helper()
	input, _ := os.ReadFile(r.path("live/in.jsonl"))
	r.must(os.WriteFile(r.path("live/in.jsonl"), append(input, row+"\n"...), 0o644))
	o := millrace(r.T, "", "run", r.pipeline, "--data", r.path("live/data"), "--listen", "none", "-v")
	o.want(r.T, 0)
	return o
}

func (r *restorable) copy(from, to string) {
	r.Helper()
	r.must(os.RemoveAll(r.path(to)))
	r.must(os.CopyFS(r.path(to), os.DirFS(r.path(from))))
}

// After a restore, a delivery had the ID of an earlier one with other rows. Its file existed, so its rows were dropped.
func TestSinksGetNewRowsAfterARestore(t *testing.T) {
	var mu sync.Mutex
	requests := map[string]string{}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		mu.Lock()
		defer mu.Unlock()
		if key := req.Header.Get("Idempotency-Key"); requests[key] == "" {
			requests[key] = string(body)
		}
	}))
	defer receiver.Close()
	r := newRestorable(t, fmt.Sprintf(`pipeline: p
sources: {in: {file: DIR/live/in.jsonl, format: json, schema: {id: int64}}}
sinks:
  lake: {from: in, directory: DIR/lake, format: json}
  hook: {from: in, http: %q}
  text: {from: in, file: DIR/out.jsonl, format: json}
`, receiver.URL))
	r.add(`{"id":1}`)
	r.copy("live", "backup")
	r.add(`{"id":2}`)
	r.copy("backup", "live")
	r.add(`{"id":3}`)

	mu.Lock()
	defer mu.Unlock()
	got := map[string]string{"hook": fmt.Sprint(requests)}
	for sink, pattern := range map[string]string{"lake": "lake/*", "text": "out.jsonl"} {
		names, _ := filepath.Glob(r.path(pattern))
		for _, name := range names {
			text, err := os.ReadFile(name)
			r.must(err)
			got[sink] += string(text)
		}
	}
	for _, sink := range []string{"hook", "lake", "text"} {
		if slices.ContainsFunc([]string{`{"id":1}`, `{"id":2}`, `{"id":3}`}, func(row string) bool { return strings.Count(got[sink], row) != 1 }) {
			t.Errorf("sink %s has %s", sink, got[sink])
		}
	}
}

// A worker returned with its directory from before a restore, once the restored log had passed its offset and
// epoch again. Its total had rows that this log never had.
func TestCheckpointFromBeforeARestoreIsDiscarded(t *testing.T) {
	testseed.Slow(t)
	r := newRestorable(t, `pipeline: p
options: {state_partitions: 1}
sources: {in: {file: DIR/live/in.jsonl, format: json, schema: {k: string, v: int64}}}
operators: {t: {from: in, aggregate: {by: [k], compute: {total: sum(v)}}}}
sinks: {out: {from: t, stdout: {}, format: json}}
`)
	const discarded = "the changelog does not continue the checkpoint"
	r.add(`{"k":"x","v":1}`)
	r.copy("live", "backup")
	r.add(`{"k":"x","v":100}`)
	r.copy("live/data/state", "lost")
	r.copy("backup", "live")
	for range 4 {
		if o := r.add(`{"k":"y","v":1}`); strings.Contains(o.stderr, discarded) {
			t.Errorf("a checkpoint of this log was discarded: %s", o.stderr)
		}
	}
	r.copy("lost", "live/data/state")
	r.add(`{"k":"x","v":1}`).want(t, 0, `"k":"x","total":2`, discarded)
}
