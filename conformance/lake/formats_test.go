//go:build unix

package lake

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const sampleSchema = `{id: int64, small: int64|null, unsigned: int64|null, ratio: float64|null, single: float64|null, ok: bool|null, price: decimal(2)|null,
      wide: decimal(3)|null, name: string|null, tag: string|null, raw: bytes|null, stamp: timestamp|null, due: date|null, nothing: int64|null,
      items: [{sku: string, sizes: [int64|null]}], person: {age: int64|null, home: {city: string}}}`

// We read each of their variants of the same rows, and write them in each of ours. They must get those rows back.
func TestDuckDBAndPyarrowBothWays(t *testing.T) {
	t.Parallel()
	p, in, out := startPeers(t), t.TempDir(), t.TempDir()
	files := p.must("write_variants", in)
	pipeline := fmt.Sprintf("pipeline: copy\nsources:\n  in:\n    file: %s\n    format: parquet\n    schema: %s\nsinks:\n", in, sampleSchema)
	compressions := []string{"snappy", "zstd", "gzip", "none"}
	for _, c := range compressions {
		pipeline += fmt.Sprintf("  as_%s: {from: in, directory: %s/%[1]s, format: {parquet: {compression: %[1]s}}}\n", c, out)
	}
	runOnce(t, t.TempDir(), pipeline)
	for _, c := range compressions {
		p.must("load", "", out+"/"+c, "by_pyarrow")
		for _, ours := range []string{filesIn(out + "/" + c), "by_pyarrow"} {
			p.expectSame("select *, count(*) from "+ours+" group by all", "select *, "+files+" from sample")
			p.expectSame("select distinct typeof(due) from "+ours, "select 'DATE'")
		}
	}
	// Wrong statistics would make a reader skip rows.
	for _, condition := range []string{"id = 2999", "price = -29.99", "name = 'né-999'", "ratio = 0", "tag = ''", "small is null", "due < '1969-12-31'", "due > '1978-01-01'",
		"stamp < '1969-12-31 00:01:00+00'"} {
		p.expectSame("select count(*) from "+filesIn(out+"/snappy")+" where "+condition, "select count(*) * "+files+" from sample where "+condition)
	}
}

func TestCreateReadsWhatDuckDBPartitions(t *testing.T) {
	t.Parallel()
	p, dir := startPeers(t), t.TempDir()
	p.must("query", `copy (select 'a/b c%' as k, 1 as id, map {'x': [1.5]} as m, '123e4567-e89b-12d3-a456-426614174000'::uuid as u, date '2026-01-31' as d,
		time '10:00:00.5' as t, '{"a": 1}'::json as j, 'red'::enum('red') as e, 18446744073709551615::ubigint as big) to '`+dir+`/t' (format parquet, partition_by k)`)
	got := runOnce(t, t.TempDir(), `pipeline: types
sources:
  in: {file: `+dir+`/t, format: parquet, schema: {k: string, m: json, u: string, d: timestamp, t: string, j: json, e: string, big: string}}
sinks:
  out: {from: in, file: `+dir+`/out.json}`)
	want := `{"k":"a/b c%","m":{"x":[1.5]},"u":"123e4567-e89b-12d3-a456-426614174000","d":"2026-01-31T00:00:00Z","t":"10:00:00.5","j":{"a": 1},"e":"red","big":"18446744073709551615"}`
	if text, _ := os.ReadFile(dir + "/out.json"); strings.TrimSpace(string(text)) != want {
		t.Errorf("wrote %s%s, want\n%s", text, got, want)
	}
	p.must("query", "copy (select i % 3 as n, 'c' || i % 2 as country from range(10) t(i)) to '"+dir+"/small.parquet'")
	createAndRun(t, nil, dir+"/small.parquet")
}

// Each run, and each epoch, adds a member to a compressed file.
func TestDuckDBReadsACompressedFileOfSeveralRuns(t *testing.T) {
	t.Parallel()
	p, dir, data := startPeers(t), t.TempDir(), t.TempDir()
	for i, rows := range []string{"range(0)", "range(0, 10)", "range(10, 20)"} {
		p.must("query", fmt.Sprintf("copy (select id, 'a,b' as s from %s t(id)) to '%s/%d.parquet'", rows, dir, i))
		runOnce(t, data, fmt.Sprintf(`pipeline: packs
sources:
  in: {file: "%s/*.parquet", schema: {id: int64, s: string}}
sinks:
  gz: {from: in, file: %[1]s/out.csv.gz}
  zst: {from: in, file: %[1]s/out.tsv.zst}`, dir))
	}
	for _, name := range []string{"out.csv.gz", "out.tsv.zst"} {
		p.expectSame("select id, s from read_csv('"+dir+"/"+name+"')", "select id, 'a,b' from range(20) t(id)")
	}
}

// createAndRun runs the pipeline that `create` writes, and returns its text.
func createAndRun(t *testing.T, env []string, what string) string {
	t.Helper()
	dir := t.TempDir()
	inDir(t, dir, env, "create", what)
	written, _ := filepath.Glob(dir + "/*.yaml")
	if len(written) != 1 {
		t.Fatalf("create wrote %q", written)
	}
	inDir(t, dir, env, "lint", "--connect", written[0])
	if printed := inDir(t, dir, env, "run", written[0], "--listen", "none", "--admin-listen", "none"); printed == "" || strings.Contains(printed, "error:") {
		t.Errorf("it prints %q", printed)
	}
	text, _ := os.ReadFile(written[0])
	return string(text)
}

func inDir(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), rig.Program(t), args...)
	var said strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("millrace %q: %v\n%s%s", args, err, out, &said)
	}
	return string(out)
}
