package cli

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// putContainer writes rows to a file in the format of its extension, with a fixed modification time.
func putContainer(t *testing.T, path string, second int64, schema string, rows ...string) {
	t.Helper()
	content := sourcetest.Container(t, filepath.Ext(path)[1:], sinktest.Rows(t, schema, rows...))
	for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644), os.Chtimes(path, time.Time{}, time.Unix(1e9+second, 0))} {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// writeSales writes a Parquet and an Avro file for each of the amounts 1 to 2 * halves.
func writeSales(t *testing.T, dir string, halves int) {
	for n := 2*halves - 1; n <= 2*halves; n++ {
		for _, format := range []string{"parquet", "avro"} {
			putContainer(t, fmt.Sprintf("%s/sales/%d.%s", dir, n, format), int64(n), "amount: int64", fmt.Sprintf(`{"amount":%d}`, n))
		}
	}
}

func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s has %q (%v), want %q", path, got, err, want)
	}
}

// The release knew files by their path alone, and wrote plain JSON Lines under any extension.
func TestReleasedFilePipelineContinues(t *testing.T) {
	archive := stateArchives(t, "files")[0]
	pipeline, err := os.ReadFile(filepath.Join(filepath.Dir(archive), "files.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for name, relocate := range map[string]func(string, string) error{
		"moved":  os.Rename,
		"copied": func(from, to string) error { return os.CopyFS(to, os.DirFS(from)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			unpack(t, archive, ".")
			files, _ := filepath.Glob("sales/*")
			for _, path := range files { // unpack does not restore them
				if err := os.Chtimes(path, time.Time{}, time.Unix(1e9+int64(filepath.Base(path)[0]-'0'), 0)); err != nil {
					t.Fatal(err)
				}
			}
			if err := relocate("sales", "new"); err != nil {
				t.Fatal(err)
			}
			run := func(folder string) outcome {
				return millrace(t, "", "run", file(t, "p.yaml", strings.ReplaceAll(string(pipeline), "sales/", folder+"/")), "--data", "data", "--listen", "none")
			}
			run("new").want(t, 0, "begun as JSON Lines", "begun without compression")
			writeSales(t, "other", 2)
			for _, err := range []error{os.CopyFS("other/sales", os.DirFS("new")), os.RemoveAll("new"), os.Rename("rows.jsonl.gz", "rows.jsonl")} {
				if err != nil {
					t.Fatal(err)
				}
			}
			run("other/sales").want(t, 0, "begun as JSON Lines")
			wantFile(t, "rows.jsonl", "{\"amount\":1}\n{\"amount\":2}\n")
			totals, _ := os.ReadFile("totals.csv")
			if !strings.HasPrefix(string(totals), `{"change":"set","total":`) || !strings.HasSuffix(string(totals), `{"change":"set","total":20}`+"\n") {
				t.Errorf("the totals are %s", totals)
			}
			millrace(t, "", "run", file(t, "p.yaml", "{pipeline: back, sources: {s: {file: rows.jsonl.gz, schema: {amount: int64}}}, sinks: {o: {from: s, file: back.tsv}}}"), "--listen", "none").want(t, 0)
			if rows, _ := os.ReadFile("rows.jsonl.gz"); !strings.HasPrefix(string(rows), "\x1f\x8b") {
				t.Errorf("the new file has %q", rows)
			}
			wantFile(t, "back.tsv", "amount\n3\n4\n")
		})
	}
}

func TestAFileSinkNamesDirectoryForParquet(t *testing.T) {
	inFolder(t, map[string]string{"in.csv": "a,b\n1,x\n"})
	pipeline := func(sink string) string {
		return file(t, "p.yaml", "{pipeline: p, sources: {s: {file: in.csv, schema: {a: int64, b: string}}}, sinks: {o: {from: s, "+sink+"}}}")
	}
	const advice = "use the sink directory with format: parquet"
	millrace(t, "", "lint", pipeline("file: o.parquet")).want(t, 0, advice)
	millrace(t, "", "run", pipeline("file: o.parquet"), "--listen", "none", "-q").want(t, 0, advice)
	millrace(t, "", "lint", pipeline("file: o.parquet, format: parquet")).want(t, 2, "another sink: directory")
	millrace(t, "", "run", pipeline("directory: out, format: parquet"), "--listen", "none").want(t, 0)
	back := file(t, "p.yaml", `{pipeline: p, sources: {s: {file: "out/*.parquet", schema: {a: int64, b: string}}}, sinks: {o: {from: s, file: o.tsv}}}`)
	millrace(t, "", "run", back, "--listen", "none").want(t, 0)
	wantFile(t, "o.tsv", "a\tb\n1\tx\n")
}

// An error row from Parquet or Avro had no values, and replay-errors said that its letter "does not hold the record".
func TestReplayErrorsOfContainers(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	for _, format := range []string{"parquet", "avro"} {
		dir := t.TempDir()
		const schema = "order: string, n: int64|null, per: int64"
		putContainer(t, dir+"/in/day=1/a."+format, 0, schema, `{"order":"A-1","n":1,"per":1}`)
		putContainer(t, dir+"/in/day=2/a."+format, 0, schema, `{"order":"A-2","n":2,"per":1}`, `{"order":"A-3","per":1}`, `{"order":"A-4","n":4,"per":0}`)
		version := func(folder, n, share string) string {
			return file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {s: {file: %s/%s, format: %s, schema: {day: int64, n: %s, per: int64}, record: {line: line}}}
operators: {m: {from: s, map: {day: day, line: line, share: '%s'}}}
sinks: {o: {from: m, file: %[1]s/out.csv}, dead: {from: errors, topic: dead}, shown: {from: errors, file: %[1]s/errors.jsonl}}
`, dir, folder, format, n, share))
		}
		millrace(t, "", "run", version("in", "int64", "idiv(n, per)"), "--data", dir+"/data", "--listen", "none").want(t, 0)
		shown, _ := os.ReadFile(dir + "/errors.jsonl")
		for _, raw := range []string{`{"order":"A-3","n":null,"per":1}`, `{"order":"A-4","n":4,"per":0}`} {
			if !strings.Contains(string(shown), base64.StdEncoding.EncodeToString([]byte(raw))) {
				t.Errorf("%s: the error rows lack %s:\n%s", format, raw, shown)
			}
		}
		if err := os.Rename(dir+"/in", dir+"/moved"); err != nil {
			t.Fatal(err)
		}
		fixed := version("moved", "int64|null", "idiv(n ?? 0, max(per, 1))")
		millrace(t, "", "pipeline", "replay-errors", fixed, "--data", dir+"/data", "--yes").want(t, 0, "2 records will be reprocessed at the next run")
		for range 2 {
			millrace(t, "", "run", fixed, "--data", dir+"/data", "--listen", "none").want(t, 0)
		}
		wantFile(t, dir+"/out.csv", "day,line,share\n1,1,1\n2,1,2\n2,2,0\n2,3,4\n")
	}
}
