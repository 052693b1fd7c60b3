package file

import (
	"fmt"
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

// After gunzip, a file's rows were read again.
func TestAFileIsListedWhileItIsDecompressed(t *testing.T) {
	for _, readAs := range []string{"a.log", "a.log.gz"} {
		for _, name := range []string{"a.log", "a.log.1"} {
			for _, text := range []string{"one\n", numberedText(5000)} {
				r := newRuns(t, "*")
				put(t, r.dir, "a.log", text)
				if readAs == "a.log" {
					r.run()
				}
				r.rename("a.log", name)
				r.compress(name)
				r.run()
				packed, err := os.Stat(r.file(name + ".gz"))
				r.must(err)
				when := fmt.Sprintf("%s as %s, %d bytes:", readAs, name, len(text))
				for n := 0; n < len(text); n += 8192 {
					put(t, r.dir, name, text[:n])
					r.expectRun(when+" meanwhile", "")
				}
				put(t, r.dir, name, text)
				r.must(os.Chtimes(r.file(name), packed.ModTime(), packed.ModTime()))
				r.expectRun(when+" beside the original", "")
				r.must(os.Remove(r.file(name + ".gz")))
				r.expectRun(when+" without the original", "")
				r.write(name, "more")
				r.expectRun(when+" after it grew", "more")
			}
		}
	}
}

// A rotated file that was being compressed was read in both forms.
func TestACompressedCopyIsNoSuccessor(t *testing.T) {
	r := newRuns(t, "a.log")
	r.write("a.log", "one")
	r.run()
	r.rename("a.log", "a.log.2")
	put(t, r.dir, "a.log.2.gz", zipped("one\n"))
	r.write("a.log.1", "two")
	put(t, r.dir, "a.log.1.gz", zipped("two\n"))
	r.write("a.log", "three")
	r.expectRun("after two rotations", "two three")
}
