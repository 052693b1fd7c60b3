package file

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/connectors"
)

// sharing lists a source's files, and returns a function that reads one of them to its end and closes it.
func (r *runs) sharing() (s *source, read func(name string) string) {
	s = r.source(false).(*source)
	_, err := s.Splits(r.t.Context())
	r.must(err)
	r.t.Cleanup(s.BeginSharing())
	return s, func(name string) string {
		in, err := s.Open(r.t.Context(), connectors.Split{ID: r.file(name)}, nil)
		r.must(err)
		defer in.Close()
		var rows []string
		for position := []byte(nil); ; {
			got, err := in.Read(r.t.Context())
			if errors.Is(err, io.EOF) {
				in.(*reader).Paused(position)
				return strings.Join(rows, " ")
			}
			r.must(err)
			for i := range got.Batch.Rows {
				rows = append(rows, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
			}
			position = bytes.Clone(got.Next)
		}
	}
}

func TestFilesChangeWhileTheyWaitForTheirTurn(t *testing.T) {
	r := newRuns(t, "*.log")
	for _, name := range []string{"read", "overwritten", "rotated", "deleted"} {
		r.write(name+".log", name)
	}
	_, read := r.sharing()
	read("read.log")
	r.rename("rotated.log", "rotated.log.1")
	r.write("rotated.log", "next")
	r.rename("read.log", "overwritten.log")
	r.must(os.Remove(r.file("deleted.log")))
	for name, want := range map[string]string{"overwritten.log": "", "rotated.log": "rotated next", "deleted.log": ""} {
		if got := read(name); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	if !strings.Contains(r.log.String(), "gone before it could be read") {
		t.Errorf("no warning of the deleted file: %s", &r.log)
	}
}

// A quiet file kept its task from other files, since a barrier cut short each of its reads.
func TestInterruptedReadsStillReportTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "a.log")
		r.write("a.log", "one")
		in, err := r.source(true).Open(t.Context(), connectors.Split{ID: r.file("a.log")}, nil)
		r.must(err)
		defer in.Close()
		for range 3 { // the row, an interruption, and the end
			ctx, cancel := context.WithTimeout(t.Context(), connectors.Linger*3/4)
			_, err = in.Read(ctx)
			cancel()
		}
		r.must(err)
	})
}

// A split counted as finished after the last rows of its rotated file, and the new file was never read.
func TestARotatedFileIsNotTheEndOfItsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "*.log")
		r.write("a.log", "one")
		r.run()
		r.write("a.log", "two")
		r.rename("a.log", "a.log.1")
		r.write("a.log", "three")
		in, err := r.source(true).Open(t.Context(), connectors.Split{ID: r.file("a.log")}, r.committed[r.file("a.log")])
		r.must(err)
		defer in.Close()
		rows := 0
		for finished := false; !finished; {
			got, err := in.Read(t.Context())
			r.must(err)
			rows += got.Batch.Rows
			finished = got.AtEnd && in.(*reader).CanPause()
		}
		if rows != 2 {
			t.Errorf("%d rows, want 2", rows)
		}
	})
}

func TestFindARowOfAClosedFile(t *testing.T) {
	r := newRuns(t, "*.log")
	r.write("a.log", "one", "two")
	s, read := r.sharing()
	read("a.log")
	f := s.NewFinder(connectors.Split{ID: r.file("a.log")})
	defer f.Close()
	if _, text, _ := f.Find(t.Context(), 2, true); string(text) != "two" {
		t.Errorf("line 2 is %q", text)
	}
}
