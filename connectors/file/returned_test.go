package file

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// forget replaces all positions with a summary, as if their files had been away.
func (r *runs) forget() {
	var all summary
	for path, at := range r.committed {
		all.add(path, at, nil)
	}
	r.committed = map[string][]byte{"summary": all.bytes()}
}

func (r *runs) expectRun(when, want string) {
	r.t.Helper()
	if got := r.run(); got != want {
		r.t.Errorf("%s it read %.100q, want %.100q", when, got, want)
	}
}

func TestForgottenFilesGetTheirPositionsBack(t *testing.T) {
	r := newRuns(t, "*")
	r.write("grows", "a", "b")
	r.write("packed", "c")
	put(t, r.dir, "cut", "d\ne")
	put(t, r.dir, "old.gz", zipped(numberedText(100_000)))
	r.run()
	before := r.committed
	r.forget()
	r.expectRun("after their return", "")
	for path := range before {
		if got, want := positions(r.committed).of(path), positions(before).of(path); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s is at %+v, want %+v", path, got, want)
		}
	}
	r.write("cut", "", "f")
	r.write("grows", "g")
	r.compress("packed")
	r.expectRun("after they changed", "f g")
}

// Only a file with its old modification time was recognized.
func TestForgottenFilesChangeWhileTheyAreAway(t *testing.T) {
	r := newRuns(t, "*")
	for _, name := range []string{"copied", "grown", "packed", "reused", "unpacked"} {
		r.write(name, name)
	}
	r.compress("unpacked")
	r.run()
	r.forget()
	r.later("copied", time.Hour)
	r.write("grown", "more")
	r.compress("packed")
	put(t, r.dir, "reused", "another\n")
	r.must(os.Remove(r.file("unpacked.gz")))
	r.write("unpacked", "unpacked")
	r.expectRun("after their return", "more another")
	r.write("copied", "last")
	r.compress("copied")
	r.expectRun("after a rotation", "last")
}

func TestReturnedFilesChangeBeforeTheirTurn(t *testing.T) {
	r := newRuns(t, "*")
	r.write("a", "one")
	r.run()
	r.forget()
	s, read := r.sharing()
	r.write("a", "two")
	r.compress("a")
	s.Resume(r.committed)
	if splits, err := s.Splits(t.Context()); err != nil || len(splits) != 1 || splits[0].ID != r.file("a") {
		t.Errorf("splits %v, error %v", splits, err)
	}
	if got := read("a"); got != "two" {
		t.Errorf("it read %q", got)
	}
}

func TestFilesThatAreForgottenTwiceCountOnce(t *testing.T) {
	const files = keptDeleted + forgetAtOnce
	r := newRuns(t, "*.log")
	r.write("other")
	for i := range files {
		r.write(fmt.Sprint(i, "x.log"), "row")
	}
	r.run()
	r.forget()
	r.run()
	for i := range files {
		r.must(os.Remove(r.file(fmt.Sprint(i, "x.log"))))
	}
	s, _ := r.sharing()
	_, b := s.Gone()
	if all, _ := parseSummary(b); all.files != files || all.lines != files {
		t.Errorf("%d files with %d lines, want %d", all.files, all.lines, files)
	}
}

func numberedText(lines int) string {
	var text []byte
	for i := range lines {
		text = fmt.Appendln(text, i)
	}
	return string(text)
}
