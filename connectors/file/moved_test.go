package file

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
)

func containerKeys(path, format string) string {
	return `file: "` + path + `", schema: {n: int64}, format: ` + format
}

func move(t *testing.T, dir, from, to string) {
	t.Helper()
	if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
		t.Fatal(err)
	}
}

// avroBlocks returns a file with a block for each number, as a writer leaves it after each flush.
func avroBlocks(t *testing.T, numbers ...int) (file []byte) {
	header := len(sourcetest.Container(t, "avro", connectortest.Rows()))
	for i, n := range numbers {
		file = append(file, sourcetest.Container(t, "avro", connectortest.Rows(n))[min(i, 1)*header:]...)
	}
	return file
}

// Making the path absolute, or moving the folder, doubled every total.
func TestContainersAreKnownUnderAnotherPath(t *testing.T) {
	for _, format := range []string{"parquet", "avro"} {
		dir := t.TempDir()
		content := func(n int) []byte { return sourcetest.Container(t, format, connectortest.Rows(n)) }
		putSettled(t, dir, "sales/x/a", content(1))
		putSettled(t, dir, "sales/y/a", content(1))
		r := containerRun(t, dir, containerKeys("sales", format))
		r.Expect("1", "1")

		r.Keys = containerKeys(dir+"/sales", format)
		r.Expect()
		move(t, dir, "sales", "moved")
		move(t, dir, "moved/y/a", "moved/y/b")
		putSettled(t, dir, "moved/y/a", content(2)) // as rotation does
		r.Keys = containerKeys("moved", format)
		if got := r.Replay(); !slices.Equal(got, []string{"1: 1", "2: 1"}) || r.Extent().Deleted != 0 {
			t.Errorf("a replay reads %q of %+v", got, r.Extent())
		}
		if r.Expect("2"); r.Logged() != "" {
			t.Errorf("renames draw %s", r.Logged())
		}

		if err := os.CopyFS(dir+"/copy", os.DirFS(dir+"/moved")); err != nil {
			t.Fatal(err)
		}
		r.Keys = containerKeys("copy", format)
		r.Await("match those that were read")
		if got := r.Marked(); !slices.Equal(got, []string{"copy/x/a", "copy/y/a", "copy/y/b"}) {
			t.Errorf("the marks are %q", got)
		}
	}
}

func TestEqualContentAloneMakesNoRename(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "t/day=1/a", parquetOf(t, 1))
	r := containerRun(t, dir, containerKeys("t", "parquet"))
	r.Expect("1")
	putSettled(t, dir, "t/day=1/b", parquetOf(t, 1)) // beside the original
	r.Expect("1")
	if err := os.Remove(dir + "/t/day=1/a"); err != nil {
		t.Fatal(err)
	}
	putSettled(t, dir, "t/day=1/c", parquetOf(t, 1)) // in its place, perhaps with its inode
	r.Expect("1")
	putSettled(t, dir, "t/day=2/c", parquetOf(t, 1))
	r.Keys = containerKeys("t/day=2", "parquet")
	r.Expect("1")
}

func TestAReplacedContainerIsNoticedAndReadUnderANewName(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "t/a", parquetOf(t, 1))
	r := containerRun(t, dir, containerKeys("t", "parquet"))
	r.Expect("1")
	before, _ := os.Stat(dir + "/t/a")
	if inodeOf(before) == 0 {
		t.Skip("this system does not show that a file was replaced if its size and time are the same")
	}
	putSettled(t, dir, "t/a", parquetOf(t, 2))
	if err := os.Chtimes(dir+"/t/a", before.ModTime(), before.ModTime()); err != nil {
		t.Fatal(err)
	}
	r.ExpectStop("replaced after it was read")
	move(t, dir, "t/a", "t/b")
	r.Expect("2")
}

func TestAContainerThatIsMovedInTheMiddleContinues(t *testing.T) {
	dir := t.TempDir()
	putSettled(t, dir, "t/a", parquetOf(t, append(make([]int, batchRows), 7)...))
	r := containerRun(t, dir, containerKeys("t", "parquet"))
	if got, err := r.Read(func(rows []string) bool { return len(rows) > 0 }); len(got) != batchRows || err != nil {
		t.Fatalf("%d rows and %v", len(got), err)
	}
	r.Stop()
	move(t, dir, "t/a", "t/b")
	r.Expect("7")
	r.Expect()
}

// A writer flushes blocks to x.avro.tmp, and renames it when it is done. All its rows were then read again.
func TestAnAvroFileThatGrowsAndIsRenamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	putSettled(t, dir, "t/x.avro.tmp", avroBlocks(t, 1))
	r := containerRun(t, dir, containerKeys("t", "avro"))
	r.Expect("1")
	put(t, dir, "t/x.avro.tmp", string(avroBlocks(t, 1, 2)))
	putSettled(t, dir, "t/y.avro", avroBlocks(t, 9))
	r.Expect("2", "9")
	put(t, dir, "t/x.avro.tmp", string(avroBlocks(t, 1, 2, 3)))
	if got := r.Replay(); !slices.Equal(got, []string{"1: 1", "2: 2", "3: 9"}) {
		t.Errorf("before the last block is read, a replay reads %q", got)
	}
	if info, _ := os.Stat(dir + "/t/x.avro.tmp"); inodeOf(info) != 0 {
		move(t, dir, "t/x.avro.tmp", "t/x.avro")
	}
	r.Keys = strings.Replace(r.Keys, `"t"`, "{path: t, follow: true}", 1) // so it first waits for the file to settle
	r.Expect("3")
	r.Stop()
	r.Keys, r.Env.Endless = containerKeys("t", "avro"), false
	r.Expect()
	if got := r.Replay(); !slices.Equal(got, []string{"1: 1", "2: 2", "3: 9", "4: 3"}) || r.Extent().Deleted != 0 || r.Logged() != "" {
		t.Errorf("a replay reads %q of %+v, after %s", got, r.Extent(), r.Logged())
	}
}

// A file that was absent for one run was read twice, without a word.
func TestAContainerThatComesBackIsNotReadAgain(t *testing.T) {
	for _, format := range []string{"parquet", "avro"} {
		dir := t.TempDir()
		content := func(n int) []byte { return sourcetest.Container(t, format, connectortest.Rows(n)) }
		putSettled(t, dir, "t/a", content(1))
		putSettled(t, dir, "t/b", content(2))
		r := containerRun(t, dir, containerKeys("t", format))
		r.Expect("1", "2")
		move(t, dir, "t/a", "away")
		r.Expect()
		if e := r.Extent(); e.Deleted != 1 || e.Missing != "t/a" {
			t.Errorf("a replay would read %+v", e)
		}
		move(t, dir, "away", "t/a")
		if got := r.Replay(); !slices.Equal(got, []string{"1: 1", "2: 2"}) {
			t.Errorf("a replay reads %q", got)
		}
		r.Await("are back")
		r.Expect()

		move(t, dir, "t/a", "away")
		r.Expect()
		putSettled(t, dir, "t/a", content(3)) // a new file takes the name
		r.Expect("3")
		r.Expect()
	}
}
