package file

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// polling follows a pattern as the engine does many files. Each call of the result lists them, reads those whose
// version has changed, and closes them.
func (r *runs) polling() func() string {
	s, versions := r.source(true).(*source), map[string]uint64{}
	r.t.Cleanup(func() { r.must(s.Close()) })
	return func() string {
		s.Resume(r.committed)
		splits, err := s.Splits(r.t.Context())
		r.must(err)
		defer s.BeginSharing()()
		var rows []string
		for _, split := range splits {
			version := s.Version(split.ID)
			if version == 0 || version == versions[split.ID] {
				continue
			}
			versions[split.ID] = version
			in, err := s.Open(r.t.Context(), split, r.committed[split.ID])
			r.must(err)
			for finished := false; !finished; {
				got, err := in.Read(r.t.Context())
				r.must(err)
				for i := range got.Batch.Rows {
					rows = append(rows, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
				}
				r.committed[split.ID] = bytes.Clone(got.Next)
				finished = got.AtEnd && in.(*reader).CanPause()
			}
			r.must(in.Close())
		}
		return strings.Join(rows, " ")
	}
}

// A quiet log got a last line just before its rotation, which was never read.
func TestTheLastRowOfAClosedFile(t *testing.T) {
	leaveRoomFor(t, -1000)
	for _, to := range []string{"a.log.1", "a.log.gz", "a.log.old", "a.log.old.gz", "old/a.log", "old/a.log.1.gz", "a.log.1.xz"} {
		for _, c := range []struct{ first, next string }{{}, {"first", ""}, {"", "next"}, {"first", "next"}} {
			t.Run(fmt.Sprint(to, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRuns(t, "*.log")
					r.must(os.Mkdir(r.file("old"), 0o755))
					r.write("a.log", strings.Fields(c.first)...)
					r.later("a.log", -time.Hour)
					poll := r.polling()
					poll()
					r.write("a.log", "last")
					plain, packed := strings.CutSuffix(to, ".gz")
					r.rename("a.log", plain)
					if packed {
						r.compress(plain)
					}
					want, lost := "last "+c.next, strings.HasSuffix(to, ".xz")
					if lost {
						put(t, r.dir, "packed", "\xfd7zXZ\x00")
						r.rename("packed", to)
						want = c.next
					}
					if c.next != "" {
						r.write("a.log", c.next)
					}
					if got := poll() + poll(); got != strings.TrimSpace(want) || strings.Contains(r.log.String(), "are lost") != lost {
						t.Errorf("read %q, want %q; warned %q", got, want, &r.log)
					}
				})
			})
		}
	}
}

func TestOtherLogsAreNotTakenForAClosedFile(t *testing.T) {
	leaveRoomFor(t, -1000)
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "*.log")
		r.must(os.Mkdir(r.file("host"), 0o755))
		r.write("a.log", "header")
		r.write("f1.log")
		r.later("f1.log", -time.Hour)
		poll := r.polling()
		poll()
		for _, name := range []string{"host/a.log", "host/a.log.1", "a.log.tmp", "f10.log"} {
			r.write(name, "header", "other")
		}
		r.compress("f10.log")
		r.must(os.Remove(r.file("a.log")))
		r.must(os.Remove(r.file("f1.log")))
		if got := poll(); got != "" {
			t.Errorf("read %q", got)
		}
	})
}
