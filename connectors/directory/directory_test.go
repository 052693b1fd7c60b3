package directory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/codec/avro"
	_ "github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/connectors/file"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestMain keeps the files in memory if there is room: each is synced.
func TestMain(m *testing.M) {
	if !testseed.Full() { // the gate tries a real disk
		if dir := testseed.MemoryDir(); dir != "" {
			defer os.RemoveAll(dir)
			os.Setenv("TMPDIR", dir)
		}
	}
	m.Run()
}

func planOf(t *testing.T, schema, keys string) *connectors.SinkPlan {
	t.Helper()
	p, err := sinktest.Plan(sinkSpec, "schema: {"+schema+"}", keys)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func filesIn(dir string) (paths []string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			paths = append(paths, path)
		}
		return err
	})
	return paths
}

func readBack(t *testing.T, dir, format, schema string) []string {
	t.Helper()
	if !slices.ContainsFunc(filesIn(dir), func(path string) bool { return strings.HasSuffix(path, "."+format) }) {
		return nil
	}
	rows, err := (&sourcetest.Run{T: t, Spec: file.SourceSpec, Keys: "file: out, format: " + format + ", schema: {" + schema + "}", Env: connectors.Env{Dir: dir}}).Read(nil)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func TestConformance(t *testing.T) {
	for format, options := range map[string]string{"avro": "", "parquet": "partition_by: {k: n % 3}"} {
		dir := t.TempDir()
		connectortest.TestOutbox(t, connectortest.Remote{Plan: planOf(t, "n: int64", "directory: {path: out, "+options+"}, format: "+format).Outbox, Env: connectors.Env{Dir: dir}, Deliveries: 25,
			Contents: func(t *testing.T) (numbers []int) {
				for _, row := range readBack(t, dir, format, "n: int64") {
					n, _ := strconv.Atoi(row)
					numbers = append(numbers, n)
				}
				return numbers
			}})
	}
}

// deliver extends a batch and delivers it, as the engine does. It returns the rejections.
func deliver(t *testing.T, p *connectors.SinkPlan, dir string, b *columnar.Batch) (d connectors.Delivery, rejected []string) {
	t.Helper()
	e, err := p.Outbox.NewExtender()
	if err != nil {
		t.Fatal(err)
	}
	kept := slices.Collect(b.Selected())
	extra, err := e.Extend(b, func(row int32, err error) {
		rejected, kept = append(rejected, err.Error()), slices.DeleteFunc(kept, func(r int32) bool { return r == row })
	})
	if err != nil {
		t.Fatal(err)
	}
	b.Cols = append(b.Cols, extra...)
	d = sinktest.Delivery(b.Select(kept))
	s, err := p.Outbox.New(connectors.Env{Dir: dir})
	if err == nil {
		_, err = sinktest.Deliver(t, s, d)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d, rejected
}

func TestValuesStayDataInPaths(t *testing.T) {
	const schema = "n: int64, c: string|null"
	values := []string{`"../../up"`, `""`, `null`, `"__HIVE_DEFAULT_PARTITION__"`, `"a=b/c*%2F"`, `"de"`, `"DE"`, `"` + strings.Repeat("/", 90) + `"`}
	var objects []string
	for i, value := range values {
		objects = append(objects, fmt.Sprintf(`{"n":%d,"c":%s}`, i+1, value))
	}
	dir := t.TempDir()
	d, rejected := deliver(t, planOf(t, schema, "directory: {path: out, partition_by: {c: c, big: 10 % n > 1}}"), dir, sinktest.Rows(t, schema, append(objects, `{"n":0}`)...))
	if len(rejected) != 3 || !strings.Contains(rejected[0], "{by_c: c}") || !strings.Contains(rejected[1], "partition_by.c: the value is too long") || !strings.Contains(rejected[2], "partition_by.big") {
		t.Errorf("rejected %q", rejected)
	}
	files, folded := filesIn(dir), map[string]bool{}
	for _, path := range files {
		if folded[strings.ToLower(path)] = true; strings.Count(path, "/") != 3 {
			t.Errorf("a file is at %s", path)
		}
	}
	if want := "out/c=de/big=true/" + d.ID() + ".parquet"; !slices.Contains(files, want) || len(folded) != 6 {
		t.Errorf("the files are %q, want 6 that differ in more than case, and %s", files, want)
	}
	got := readBack(t, dir, "parquet", schema)
	if slices.Sort(got); !slices.Equal(got, []string{"1 ../../up", "3 (null)", "4 __HIVE_DEFAULT_PARTITION__", "5 a=b/c*%2F", "6 de", "7 DE"}) {
		t.Errorf("read back %q", got)
	}
}

// One empty text made the folder c=, for which Spark refuses the whole data set.
func TestTheEmptyTextIsInTheFolderOfNull(t *testing.T) {
	for schema, name := range map[string]string{"n: int64, c: string": "c", "n: int64, c: string|null": "by_c"} {
		dir := t.TempDir()
		_, rejected := deliver(t, planOf(t, schema, "directory: {path: out, partition_by: {"+name+": c}}"), dir, sinktest.Rows(t, schema, `{"n":1,"c":""}`))
		if files := filesIn(dir); rejected != nil || len(files) != 1 || !strings.HasPrefix(files[0], "out/"+name+"=__HIVE_DEFAULT_PARTITION__/") {
			t.Errorf("{%s}: wrote %q and rejected %q", schema, files, rejected)
		}
		if got := readBack(t, dir, "parquet", schema); !slices.Equal(got, []string{"1 "}) {
			t.Errorf("{%s}: read back %q", schema, got)
		}
	}
}

func TestFoldersOfDates(t *testing.T) {
	const schema = "n: int64, day: date"
	dir := t.TempDir()
	deliver(t, planOf(t, schema, "directory: {path: out, partition_by: {day: day}}"), dir, sinktest.Rows(t, schema, `{"n":1,"day":"1969-12-31"}`))
	if files := filesIn(dir); len(files) != 1 || !strings.HasPrefix(files[0], "out/day=1969-12-31/") {
		t.Errorf("wrote %q", files)
	}
	if got := readBack(t, dir, "parquet", schema); !slices.Equal(got, []string{"1 1969-12-31"}) {
		t.Errorf("read back %q", got)
	}
}

// A query engine under another account saw nothing, because the folders had the mode 700.
func TestFoldersFollowTheUmask(t *testing.T) {
	dir := t.TempDir()
	deliver(t, planOf(t, "n: int64", "directory: {path: out/t, partition_by: {k: n}}"), dir, sinktest.Rows(t, "n: int64", `{"n":1}`))
	if err := os.Mkdir(filepath.Join(dir, "usual"), 0o777); err != nil {
		t.Fatal(err)
	}
	usual, _ := os.Stat(filepath.Join(dir, "usual"))
	for _, folder := range []string{"out", "out/t", "out/t/k=1"} {
		if info, err := os.Stat(filepath.Join(dir, folder)); err != nil || info.Mode() != usual.Mode() {
			t.Errorf("%s: %+v and %v, want the mode %s", folder, info, err, usual.Mode())
		}
	}
}

func TestASuccessorKeepsFilesAndRemovesLeftovers(t *testing.T) {
	dir, d := t.TempDir(), sinktest.Delivery(connectortest.Rows(1))
	final, other := d.ID()+".csv", "."+connectors.NewUID().String()+"-0-0.csv.x.tmp"
	for _, name := range []string{final, "." + final + ".x.tmp", other} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("earlier"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	_, err := sinktest.Deliver(t, sinktest.Open(t, sinkSpec, connectors.Env{Dir: dir}, "schema: {n: int64}", "directory: ., format: csv"), d)
	if text, _ := os.ReadFile(filepath.Join(dir, final)); err != nil || string(text) != "earlier" || !slices.Equal(filesIn(dir), []string{other, final}) {
		t.Errorf("%v; the file holds %q, among %q", err, text, filesIn(dir))
	}
	for _, path := range []string{final, final + "/below"} {
		err := planOf(t, "n: int64", "directory: "+path).Check(t.Context(), connectors.Env{Dir: dir})
		if _, ok := errors.AsType[*connectors.SetupError](err); !ok {
			t.Errorf("the check of %s returns %v", path, err)
		}
	}
}

func TestWrongPartitions(t *testing.T) {
	for partitions, want := range map[string]string{
		`{"a/b": n}`:   "cannot name folders",
		`{day: at}`:    "format_time",
		`{n: n + 1}`:   "would take these folders for the column n",
		`{day: now()}`: "now",
		`{k: missing}`: "missing",
	} {
		if _, err := sinktest.Plan(sinkSpec, "schema: {n: int64, at: timestamp}", "directory: {path: out, partition_by: "+partitions+"}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", partitions, err, want)
		}
	}
}
