package file

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
)

func exportRows() (rows []string) {
	for i := range 1000 {
		rows = append(rows, fmt.Sprint("row", 1000+i))
	}
	return rows
}

// export replaces a file by a rename, or in place.
func (r *runs) export(rows []string, inPlace bool) {
	name := "export"
	if !inPlace {
		name = ".new"
		defer r.rename(name, "export")
	}
	put(r.t, r.dir, name, strings.Join(rows, "\n")+"\n")
	r.later(name, time.Minute)
}

// expectRefusal reads until the source stops for a rewritten file.
func expectRefusal(t *testing.T, reader connectors.Reader, err error) {
	t.Helper()
	for range 50 {
		if err != nil {
			break
		}
		var got *connectors.Read
		if got, err = reader.Read(t.Context()); err == nil && got.Batch.Rows > 0 {
			t.Fatalf("it has read %d rows", got.Batch.Rows)
		}
	}
	if err == nil || !strings.Contains(err.Error(), "rewind p --to earliest --accept-gap") {
		t.Fatalf("got %v", err)
	}
}

// An export with a correction near its top counted twice, and one in its middle was missed without a word.
func TestAnExportThatIsWrittenAgainStopsTheRun(t *testing.T) {
	for name, edit := range map[string]func([]string) []string{
		"top":            func(rows []string) []string { return slices.Replace(rows, 0, 1, "row0000") },
		"longer top":     func(rows []string) []string { return slices.Insert(rows, 0, "first") },
		"middle":         func(rows []string) []string { return slices.Replace(rows, 500, 501, "row0000") },
		"shorter middle": func(rows []string) []string { return slices.Delete(rows, 500, 510) },
	} {
		for variant := range 4 {
			follow, inPlace := variant&1 != 0, variant&2 != 0
			t.Run(fmt.Sprint(name, " follow=", follow, " inPlace=", inPlace), func(t *testing.T) {
				r := newRuns(t, "export")
				r.write("export", exportRows()...)
				r.run()
				r.export(append(edit(exportRows()), "new"), inPlace)
				s := r.source(follow)
				defer s.Close()
				reader, err := s.Open(t.Context(), connectors.Split{ID: r.file("export")}, r.committed[r.file("export")])
				expectRefusal(t, reader, err)

				r.acceptGap = true
				if got := r.run(); got != "new" {
					t.Errorf("with --accept-gap it reads %.40q", got)
				}
				r.acceptGap = false
				r.export(append(edit(exportRows()), "new", "newer"), inPlace)
				if got := r.run(); got != "newer" {
					t.Errorf("then it reads %.40q", got)
				}
			})
		}
	}
}

// A position of an earlier release has no digest. It gets one for all text, not only for what follows.
func TestAPositionWithoutADigestGetsOne(t *testing.T) {
	r := newRuns(t, "export")
	r.write("export", exportRows()...)
	r.run()
	split := connectors.Split{ID: r.file("export")}
	at := positions(r.committed).of(split.ID)
	at.digest = digest{}
	r.committed[split.ID] = at.bytes()
	r.write("export", "new")
	if got := r.run(); got != "new" {
		t.Fatalf("read %.40q", got)
	}
	r.export(append(slices.Replace(exportRows(), 500, 501, "row0000"), "new"), true)
	reader, err := r.source(false).Open(t.Context(), split, r.committed[split.ID])
	expectRefusal(t, reader, err)
}

// A followed export counted twice if its writer emptied it first, as a shell's > does.
func TestAFollowedExportIsEmptiedAndWrittenAgain(t *testing.T) {
	r := newRuns(t, "export")
	r.write("export", exportRows()...)
	synctest.Test(t, func(t *testing.T) {
		r.t = t
		f := r.follow()
		defer f.end()
		f.expect(strings.Join(exportRows(), " "))
		r.must(os.Truncate(r.file("export"), 0))
		f.expect("")
		r.write("export", "a", "log")
		f.expect("a log")
		r.write("export", exportRows()...)
		f.expect(strings.Join(exportRows(), " "))
		r.must(os.Truncate(r.file("export"), 0))
		f.expect("")
		r.write("export", exportRows()...)
		expectRefusal(t, f.reader, nil)
	})
}
