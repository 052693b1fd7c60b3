//go:build unix

package lake

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestStores(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *store) {
		for _, test := range []func(*testing.T, *store){keepsValuesInPaths, readsOnlyWhatIsNew, namesFixes, resumesWithinAnObject, survives} {
			test(t, s)
		}
	})
}

func (s *store) verb(key, options string) string {
	return fmt.Sprintf(`s3: {url: "s3://lake/%s", endpoint: "http://%s", %s}`, key, s.Address, options)
}

// keepsValuesInPaths writes awkward partition values, which DuckDB, pyarrow and we must all get back.
func keepsValuesInPaths(t *testing.T, s *store) {
	dir := t.TempDir()
	s.must("query", `create table awkward as select id, ['de', 'DE', '../x', 'a b+c', '50%2F', 'é?#*', '__DEFAULT_PARTITION__', null, 'a=b', 'null', '"\'''][id % 11 + 1] as k from range(100) t(id)`)
	s.must("query", "copy awkward to '"+dir+"/in.parquet'")
	const schema = "schema: {id: int64, k: string|null}"
	runOnce(t, t.TempDir(), fmt.Sprintf("pipeline: up\nsources:\n  in: {file: %s/in.parquet, format: parquet, %s}\nsinks:\n  out: {from: in, %s}\n  text: {from: in, %s, format: csv}",
		dir, schema, s.verb("awkward", "partition_by: {k: k}"), s.verb("text", "partition_by: {k: k}")))
	s.expectSame("select id, k from "+s.copyOf("awkward"), "from awkward")
	s.must("load", s.Address, "lake/awkward", "by_pyarrow")
	s.expectSame("select id, k::varchar from by_pyarrow", "from awkward")

	runOnce(t, t.TempDir(), fmt.Sprintf("pipeline: down\nsources:\n  a: {%s, %s}\n  b: {%s, format: csv, %[2]s}\nsinks:\n  x: {from: a, directory: %[4]s/a}\n  y: {from: b, directory: %[4]s/b}",
		s.verb("awkward/*/*.parquet", "readers: 3"), schema, s.verb("text", ""), dir))
	s.expectSame("from "+filesIn(dir+"/a"), "from awkward")
	s.expectSame("from "+filesIn(dir+"/b"), "from awkward")
	inDir(t, dir, []string{"AWS_ENDPOINT_URL=http://" + s.Address}, "query", "s3://lake/awkward/", "--by", "k", "--compute", "total: sum(id)", "--out", "answer.parquet")
	s.expectSame("from '"+dir+"/answer.parquet'", "select k, sum(id) from awkward group by k")
	if text := createAndRun(t, []string{"AWS_ENDPOINT_URL=http://" + s.Address}, "s3://lake/awkward/"); !strings.Contains(text, "k: string|null") || strings.Contains(text, s.Address) {
		t.Errorf("create wrote\n%s", text)
	}
}

// readsOnlyWhatIsNew runs a pipeline again after objects were added, and after an edit that rebuilds its state.
func readsOnlyWhatIsNew(t *testing.T, s *store) {
	dir, data := t.TempDir(), t.TempDir()
	totals := dir + "/total.json"
	add := func(key string, from, to int) {
		s.must("query", fmt.Sprintf("copy (select id from range(%d, %d) t(id)) to '%s/next.json.gz'", from, to, dir))
		s.must("upload", s.Address, dir+"/next.json.gz", "lake/grows/"+key)
	}
	run := func(compute string, flags ...string) {
		runOnce(t, data, fmt.Sprintf(`pipeline: grows
sources:
  in: {%s, format: json, schema: {id: int64}}
operators:
  total: {from: in, aggregate: {compute: {%s}}}
sinks:
  rows: {from: in, %s}
  sums: {from: total, file: %s}`, s.verb("grows/", "readers: 2"), compute, s.verb("grown", ""), totals), flags...)
	}
	expect := func(rows int, total string) {
		t.Helper()
		s.expectSame("from "+s.copyOf("grown"), fmt.Sprintf("from range(%d)", rows))
		if text, _ := os.ReadFile(totals); !strings.HasSuffix(string(text), total+"}\n") {
			t.Errorf("the totals are\n%swant %s", text, total)
		}
	}
	add("m/a", 0, 10)
	add("m.b", 10, 20)
	run("n: count()")
	run("n: count()")
	expect(20, `"n":20`)
	add("a", 20, 30)
	run("n: count()")
	expect(30, `"n":30`)
	add("m/0", 30, 40)
	totals = dir + "/rebuilt.json"
	run("n: count(), sum: sum(id)", "--rebuild-state", "total")
	expect(40, `"n":40,"sum":780`)
}

func namesFixes(t *testing.T, s *store) {
	lint := func(sink string) (string, error) {
		out, said, err := rig.Millrace(t, "lint", "--connect", rig.WriteFile(t, "p.yaml",
			"pipeline: p\nsources:\n  in: {generate: {rows: 1, fields: [{name: id, kind: sequence}]}}\nsinks:\n  out: {from: in, "+sink+"}"))
		return out + said, err
	}
	missing := strings.Replace(s.verb("x", ""), "//lake", "//missing", 1)
	for sink, fix := range map[string]string{missing: "aws s3 mb s3://missing", s.verb("x", "access_key: testkey, secret_key: wrongsecret"): "correct the access key"} {
		if said, err := lint(sink); err == nil || !strings.Contains(said, fix) || strings.Contains(said, "wrongsecret") {
			t.Errorf("lint says %s, want %q", said, fix)
		}
	}
	s.CreateBucket("missing")
	if said, err := lint(missing); err != nil {
		t.Errorf("with the bucket, lint says %s", said)
	}
}
