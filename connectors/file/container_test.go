package file

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/codec/avro"
	_ "github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
)

// putSettled writes a file that seems to be a minute old.
func putSettled(t *testing.T, dir, name string, content []byte) {
	t.Helper()
	path, then := filepath.Join(dir, name), time.Now().Add(-time.Minute)
	temp := filepath.Join(dir, ".next")
	for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(temp, content, 0o644), os.Chtimes(temp, then, then), os.Rename(temp, path)} {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func containerRun(t *testing.T, dir, keys string) *sourcetest.Run {
	return &sourcetest.Run{T: t, Spec: SourceSpec, Keys: keys, Env: connectors.Env{Dir: dir}}
}

func parquetOf(t *testing.T, numbers ...int) []byte {
	return sourcetest.Container(t, "parquet", connectortest.Rows(numbers...))
}

func TestContainerConformance(t *testing.T) {
	numbers := make([]int, 5000)
	for i := range numbers {
		numbers[i] = i
	}
	for _, format := range []string{"parquet", "avro"} {
		dir := t.TempDir()
		for _, name := range []string{"day=1/a", "day=2/a"} {
			putSettled(t, dir, name, sourcetest.Container(t, format, connectortest.Rows(numbers...)))
		}
		connectortest.TestSource(t, connectortest.Source{Rows: 2 * len(numbers), New: func(t *testing.T) connectors.Source {
			return containerRun(t, dir, `file: "**", schema: {day: int64, n: int64}, format: `+format).New()
		}})
	}
}

func TestPathsOfContainers(t *testing.T) {
	dir := t.TempDir()
	for i, name := range []string{"t/[a].pq", "t/b/c.pq", "t/b/d/e.pq", "t/_x/f.pq", "t2/g.pq"} {
		putSettled(t, dir, name, parquetOf(t, i))
	}
	if err := os.Symlink(dir+"/t", dir+"/t/b/loop"); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string][]string{
		"t/[a].pq": {"0"}, "./t/": {"0", "1", "2"}, "t/b/loop": {"0", "1", "2"}, "t*/*.pq": {"0", "4"}, "t/*/*/e.pq": {"2"}, "t/_x": {"3"}, dir + "/t/**/c.pq": {"1"},
	} {
		containerRun(t, dir, `file: "`+path+`", format: parquet, schema: {n: int64}`).Expect(want...)
	}
}

func TestFilesAreTakenInTheOrderOfTheirNumbers(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []int{2, 10} {
		putSettled(t, dir, fmt.Sprint(n, ".pq"), parquetOf(t, n))
		putSettled(t, dir, fmt.Sprint(n, ".json"), fmt.Appendf(nil, `{"n":%d}`, n))
	}
	containerRun(t, dir, `file: "*.pq", format: parquet, schema: {n: int64}`).Expect("2", "10")
	table := containerRun(t, dir, `file: "*.json", format: json, schema: {n: int64}, table: {key: n}`)
	table.Expect("2", "10", "complete")
	splits, err := containerRun(t, dir, `file: "*.json", format: json, schema: {n: int64}`).New().Splits(t.Context())
	if err != nil || len(splits) != 2 || filepath.Base(splits[0].ID) != "2.json" {
		t.Errorf("the splits are %v and %v", splits, err)
	}
}

func TestASecondRunReadsOnlyNewContainers(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "b.pq", parquetOf(t, 1))
	r := containerRun(t, dir, `file: "*.pq", format: parquet, schema: {n: int64}`)
	r.Expect("1")
	putSettled(t, dir, "a.pq", parquetOf(t, 2))
	putSettled(t, dir, "b.pq", parquetOf(t, 3))
	r.ExpectStop("b.pq was replaced after it was read")
	r.AcceptGap(true)
	r.Expect("2")
	r.Await("replaced after it was read")
	r.AcceptGap(false)
	r.Expect()
	move(t, dir, "b.pq", "c.pq")
	r.Expect("3")
}

func TestARowIsReadAgainOnlyIfItIsTheLetters(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "a.pq", parquetOf(t, 1, 2))
	r := containerRun(t, dir, `file: a.pq, format: parquet, schema: {n: int64}`)
	r.Expect("1", "2")
	for offset, want := range map[int64]string{1: "is not the one in its letter", 2: "2", 3: "is gone"} {
		if got := r.Redecode(offset, `{"n":2}`); len(got) != 1 || !strings.Contains(got[0], want) || (offset == 2) != (got[0] == want) {
			t.Errorf("offset %d is %q, want %q", offset, got, want)
		}
	}
}

func TestFollowWaitsForAnIncompleteContainer(t *testing.T) {
	t.Parallel()
	dir, whole := t.TempDir(), parquetOf(t, 1)
	putSettled(t, dir, "a.pq", whole[:20])
	putSettled(t, dir, "b.pq", parquetOf(t, 2))
	r := containerRun(t, dir, `file: {path: "*.pq", follow: true}, format: parquet, schema: {n: int64}`)
	r.Expect("2")
	r.Await("waiting for a file that cannot be read")
	put(t, dir, "a.pq", string(whole))
	r.Expect("1")
}

func TestAContainerAsATable(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "a.pq", parquetOf(t, 1, 2))
	r := containerRun(t, dir, `file: a.pq, format: parquet, schema: {n: int64}, table: {key: n}`)
	r.Expect("1", "2", "complete")
	r.Expect()
	putSettled(t, dir, "a.pq", parquetOf(t, 2))
	r.Expect("2", "complete")
}
