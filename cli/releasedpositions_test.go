package cli

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// inboxFiles is enough for the source to forget some of them once they are deleted.
const inboxFiles = 70

func (r release) keepPositions(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	t.Chdir(dir)
	writeFiles(t, map[string]string{
		"within/app.log":  idRow(1) + `{"id"`,
		"rotated/app.log": idRow(1),
		"unread/app.log":  idRow(1), "unread/app.log.1": idRow(1000),
		"lake/a.jsonl": idRow(1),
	})
	for id := 1; id <= inboxFiles; id++ {
		writeFiles(t, map[string]string{fmt.Sprintf("inbox/%d.jsonl", id): idRow(id)})
	}
	putContainer(t, "parquet/1.parquet", 1, "id: int64", idRow(1))
	pipeline := r.pipeline(t, "positions.yaml", "STORE", serveBucket(t, "lake"))
	run := func() (b *background, kill func()) {
		b, kill = r.start(t, dir, "run", pipeline, "--data", "data", "--listen", addr, "--registry-listen", "none")
		b.until(t, "running positions")
		return b, kill
	}
	b, _ := run()
	untilIDs(t, addr, map[string]int{"within": 1, "rotated": 1, "unread": 1, "inbox": inboxFiles, "parquet": 1, "objects": 1})
	rotate(t, "rotated", 2)
	for id := 1; id < inboxFiles; id++ {
		if err := os.Remove(fmt.Sprintf("inbox/%d.jsonl", id)); err != nil {
			t.Fatal(err)
		}
	}
	untilIDs(t, addr, map[string]int{"rotated": 2})
	b.waitFor(t, "the source to forget files", func() bool {
		splits := millrace(t, "", "consume", "positions.splits", "--format", `%k=%s\n`, "--brokers", addr).stdout
		return strings.Contains(splits, "=\n")
	})
	b.stop(t)
	_, kill := run()
	produceTo(t, addr, "marks", 0, strings.TrimSpace(idRow(1)))
	untilIDs(t, addr, map[string]int{"marks": 1})
	untilOutput(t, "point", "consume", "positions.splits", "--format", `%k\n`, "--brokers", addr)
	kill()
	pack(t, dir, filepath.Join(r.dir, "positions.tar.gz"))
}

// While the pipeline is stopped, a line is finished, logs rotate, a forgotten file returns, and new files appear.
func TestFilePositionsOfAReleaseResume(t *testing.T) {
	dir, err := filepath.Abs("testdata/state/v0.4.0")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	unpack(t, filepath.Join(dir, "positions.tar.gz"), ".")
	for second, path := range []string{"unread/app.log.1", "parquet/1.parquet", "rotated/app.log.1", "rotated/app.log", "unread/app.log"} { // unpack does not restore the times
		if err := os.Chtimes(path, time.Time{}, time.Unix(1e9+int64(second), 0)); err != nil {
			t.Fatal(err)
		}
	}
	rotate(t, "rotated", 3)
	rotate(t, "unread", 2)
	rotate(t, "unread", 3)
	writeFiles(t, map[string]string{
		"within/app.log": idRow(1) + idRow(2),
		"inbox/1.jsonl":  idRow(1), "inbox/new.jsonl": idRow(inboxFiles + 1),
		"lake/b.jsonl": idRow(2),
	})
	putContainer(t, "parquet/2.parquet", 2, "id: int64", idRow(2))
	addr := ownAddress(t)
	b := start(t, "run", release{dir: dir}.pipeline(t, "positions.yaml", "STORE", serveBucket(t, "lake")), "--data", "data", "--listen", addr)
	b.until(t, "running positions")
	untilIDs(t, addr, map[string]int{"within": 2, "rotated": 3, "unread": 3, "inbox": inboxFiles + 1, "parquet": 2, "objects": 2, "marks": 1})
}

func idRow(id int) string { return fmt.Sprintf(`{"id":%d}`+"\n", id) }

// untilIDs waits until each sink has the IDs from 1 to its number, each once.
func untilIDs(t *testing.T, addr string, sinks map[string]int) {
	t.Helper()
	for sink, n := range sinks {
		query := "SELECT count(*) AS n, count(DISTINCT id) AS ids, max(id) AS last FROM 'positions:" + sink + "'"
		untilAnswer(t, addr, query, fmt.Sprintf("n,ids,last;%d,%[1]d,%[1]d", n))
	}
}

// rotate shifts the numbers of a folder's logs, and begins a new log with one row.
func rotate(t *testing.T, folder string, id int) {
	t.Helper()
	logs, _ := filepath.Glob(folder + "/app.log*") // the pattern is valid
	for i := len(logs); i > 0; i-- {
		if err := os.Rename(logs[i-1], fmt.Sprint(logs[0], ".", i)); err != nil {
			t.Fatal(err)
		}
	}
	writeFiles(t, map[string]string{logs[0]: idRow(id)})
}

// writeFiles writes texts by their paths, and creates the folders.
func writeFiles(t *testing.T, texts map[string]string) {
	t.Helper()
	for path, text := range texts {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// serveBucket serves a folder's files as an S3 bucket of that name, and returns the endpoint.
func serveBucket(t *testing.T, folder string) string {
	written := time.Unix(1e9, 0).UTC()
	etag := func(content []byte) string { return fmt.Sprintf(`"%x"`, crc32.ChecksumIEEE(content)) }
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if content, err := os.ReadFile("." + r.URL.Path); err == nil {
			w.Header().Set("ETag", etag(content))
			http.ServeContent(w, r, "", written, strings.NewReader(string(content)))
			return
		}
		paths, _ := filepath.Glob(folder + "/*") // the pattern is valid
		fmt.Fprint(w, "<ListBucketResult>")
		for _, path := range paths {
			content, _ := os.ReadFile(path)
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%s</ETag><LastModified>%s</LastModified></Contents>",
				filepath.Base(path), len(content), etag(content), written.Format(time.RFC3339))
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	t.Cleanup(store.Close)
	return store.URL
}
