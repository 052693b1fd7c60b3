package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestDataOfReleasesOpens: testdata/releases has a directory for each release, with a
// pipeline and the data that the release's own program had written when it was killed,
// windows open. The current build resumes them, and the results are those of a run over
// all rows by today's program alone.
func TestDataOfReleasesOpens(t *testing.T) {
	t.Parallel()
	releases, err := filepath.Glob("testdata/releases/*")
	if err != nil || len(releases) == 0 {
		t.Fatalf("no release: %v", err)
	}
	for _, release := range releases {
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			pipeline := filepath.Join(afterUpgradeSteps(t, release), "pipeline.yaml")
			old := t.TempDir()
			unpack(t, filepath.Join(release, "data.tar.gz"), old)

			before := strings.SplitAfter(readTopics(t, old, "clicks")["clicks"], "\n")
			before = before[:len(before)-1]
			if len(before) < 100 {
				t.Fatalf("the release had read %d rows", len(before))
			}
			rest := clicks(len(before), 3*len(before))
			millrace(t, "", "plan", pipeline, "--data", old).want(t, 0, "tumbling  migrated", "hopping   migrated")
			goOn(t, pipeline, old, rest, len(before)+len(rest))
			whole := t.TempDir()
			goOn(t, pipeline, whole, append(before, rest...), len(before)+len(rest))

			dirs := []string{old}
			if testseed.Full() {
				spilled := t.TempDir()
				unpack(t, filepath.Join(release, "data.tar.gz"), spilled)
				runSpilling(t, pipeline, spilled, func(addr string, node *background) { feedClicks(t, node, addr, rest, len(before)+len(rest)) })
				dirs = append(dirs, spilled)
			}

			results := []string{"tumbling", "hopping", "daily", "late"}
			want := readTopics(t, whole, results...)
			for _, dir := range dirs {
				got := readTopics(t, dir, results...)
				for _, topic := range results {
					if g, w := sortedLines(got[topic]), sortedLines(want[topic]); !slices.Equal(g, w) {
						t.Errorf("%s: %d rows, %d by one program, or others:\n%s\nwant\n%s", topic, len(g), len(w), got[topic], want[topic])
					}
				}
			}
			if n := strings.Count(want["hopping"], "\n"); n < 30 || want["daily"] == "" {
				t.Errorf("%d results of hopping windows, %q of days: the test tests nothing", n, want["daily"])
			}
		})
	}
}

// clicks are rows from one number up to another, two seconds apart. The last is a week
// later, so that all windows close.
func clicks(from, to int) []string {
	rng := rand.New(rand.NewPCG(uint64(from), 1))
	value := func(v string) string {
		if rng.IntN(3) == 0 {
			return "null"
		}
		return v
	}
	rows := make([]string, to-from)
	for i := range rows {
		at := time.Date(2026, 1, 1, 0, 0, 30+2*(from+i)-rng.IntN(5), 0, time.UTC)
		if i == len(rows)-1 {
			at = at.AddDate(0, 0, 7)
		}
		rows[i] = fmt.Sprintf(`{"ad": %q, "user": %s, "price": %s, "rate": %s, "at": %d}`+"\n",
			[]string{"boots", "coffee", "flights"}[rng.IntN(3)], value(fmt.Sprintf("%q", []string{"ann", "bob"}[rng.IntN(2)])),
			value(fmt.Sprint(1+rng.IntN(1000))), value(fmt.Sprint(rng.Float64())), at.UnixMilli())
	}
	rows[len(rows)-1] = strings.Replace(rows[len(rows)-1], `"price": null`, `"price": 1`, 1)
	return rows
}

// goOn runs the pipeline, adds rows to its input, and ends it once it has committed as many
// as there are.
func goOn(t *testing.T, pipeline, dir string, rows []string, total int) {
	t.Helper()
	addr := ownAddress(t)
	b := start(t, "run", pipeline, "--data", dir, "--listen", addr, "--admin-listen", "none")
	b.until(t, "running released")
	feedClicks(t, b, addr, rows, total)
	if status := b.stop(t); status != 0 {
		t.Fatalf("it ended with status %d:\n%s", status, b.stderr.String())
	}
}

// feedClicks produces rows, and waits until the pipeline has committed a total.
func feedClicks(t *testing.T, b *background, addr string, rows []string, total int) {
	t.Helper()
	millrace(t, strings.Join(rows, ""), "produce", "clicks", "--brokers", addr).want(t, 0)
	conn, err := client.Connect(t.Context(), client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cl := client.New(conn.Cluster(), client.Options{})
	b.waitFor(t, "all clicks to be committed", func() bool { return committed(t.Context(), cl, "released", "clicks") == int64(total) })
}

// readTopics is what a read_committed consumer sees, by topic.
func readTopics(t *testing.T, dir string, topics ...string) map[string]string {
	t.Helper()
	addr, node := server(t, dir)
	defer node.stop(t)
	out := map[string]string{}
	for _, topic := range topics {
		o := millrace(t, "", "consume", topic, "--brokers", addr)
		o.want(t, 0)
		out[topic] = o.stdout
	}
	return out
}

func sortedLines(text string) []string {
	lines := strings.Split(text, "\n")
	slices.Sort(lines)
	return lines
}

// writeSparse writes a file and leaves holes for its blocks of zeros, which fill most of a journal.
func writeSparse(path string, r io.Reader, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	block := make([]byte, min(size, 64<<10))
	for at := int64(0); at < size && err == nil; at += int64(len(block)) {
		block = block[:min(int64(len(block)), size-at)]
		if _, err = io.ReadFull(r, block); err == nil && bytes.Count(block, []byte{0}) < len(block) {
			_, err = f.WriteAt(block, at)
		}
	}
	return errors.Join(err, f.Truncate(size), f.Close())
}

// unpack writes the files of an archive of this test into a directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(path, 0o700)
		} else {
			err = writeSparse(path, r, h.Size)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
