package file

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFileIsListedWhileItIsCompressed(t *testing.T) {
	for _, name := range []string{"a.log", "a.log.1"} {
		r := newRuns(t, "*")
		text := numberedText(5000)
		put(t, r.dir, "a.log", text)
		r.run()
		r.rename("a.log", name)
		packed := zipped(text)
		for _, n := range []int{0, 1, 10, 14, len(packed) / 2, len(packed)} {
			put(t, r.dir, name+".gz", packed[:n])
			r.expectRun("beside the original", "")
		}
		r.must(os.Remove(r.file(name)))
		r.expectRun("without the original", "")
	}
}

func TestSimilarFilesAreNoCopies(t *testing.T) {
	text := numberedText(1000)
	for name, content := range map[string]string{"b": text + "x\n", "a.1": text + "x\n", "b.gz": zipped(text + "x\n"), "a.gz": zipped(text + "y\n")} {
		r := newRuns(t, "*")
		put(t, r.dir, "a", text+"x\n")
		r.run()
		put(t, r.dir, name, content)
		if rows := len(strings.Fields(r.run())); rows != 1001 {
			t.Errorf("%d rows of %s, want 1001", rows, name)
		}
	}
}

func TestARotatedCopyWaitsForTheTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "*")
		r.write("a.log", "one", "two")
		r.run()
		r.write("a.log.1", "one")
		r.later("a.log.1", 0)
		for _, want := range []int{1, 2} {
			if splits, err := r.source(true).Splits(t.Context()); err != nil || len(splits) != want {
				t.Errorf("splits %v, want %d; error %v", splits, want, err)
			}
			time.Sleep(copyGrace)
		}
	})
}
