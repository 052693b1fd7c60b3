package file

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
)

// placed describes rows as text@file:line, where file counts the split's earlier files.
func placed(got *connectors.Read) (rows []string) {
	for i, offset := range got.Batch.Pos.Offset {
		file, line := int64(0), fileline.Line(offset)
		for file < 99 && fileline.Offset(file, line) != offset {
			file++
		}
		rows = append(rows, fmt.Sprintf("%s@%d:%d", got.Batch.Cols[0].ValueStr(i), file, line))
	}
	return rows
}

// wantPlaced reads app.log to its end. Unless it replays, it commits.
func (r *runs) wantPlaced(replay bool, want string) {
	r.t.Helper()
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(r.t.Context())
	r.must(err)
	var reader connectors.Reader
	if at := r.committed[splits[0].ID]; replay {
		reader, err = s.(connectors.Replayer).Replay(r.t.Context(), splits[0], nil, at)
	} else {
		reader, err = s.Open(r.t.Context(), splits[0], at)
	}
	r.must(err)
	defer reader.Close()
	var rows []string
	for {
		got, err := reader.Read(r.t.Context())
		if errors.Is(err, io.EOF) {
			break
		}
		r.must(err)
		if rows = append(rows, placed(got)...); !replay {
			r.committed[splits[0].ID] = slices.Clone(got.Next)
		}
	}
	if got := strings.Join(rows, " "); got != want {
		r.t.Fatalf("the rows are %q, want %q", got, want)
	}
}

var rotations = map[string]func(r *runs){
	"renamed":              func(r *runs) { r.rename("app.log", "app.log.1") },
	"copied and truncated": func(r *runs) { r.copyTruncate("app.log", "app.log.1") },
}

// Offsets began at 1 again in each file, so the rows of a new file lost ties against those of the old one.
func TestOffsetsRiseBetweenRuns(t *testing.T) {
	for name, rotate := range rotations {
		for _, path := range []string{"app.log", "*.log"} {
			t.Run(name+" "+path, func(t *testing.T) {
				r := newRuns(t, path)
				r.write("app.log", "a", "b")
				r.wantPlaced(false, "a@0:1 b@0:2")
				r.write("app.log", "c")
				rotate(r)
				r.write("app.log", "d")
				r.wantPlaced(false, "c@0:3 d@1:1")
				r.write("app.log", "e")
				r.wantPlaced(false, "e@1:2")
				r.wantPlaced(true, "a@0:1 b@0:2 c@0:3 d@1:1 e@1:2")
			})
		}
	}
}

func TestOffsetsRiseWhileFollowing(t *testing.T) {
	for name, rotate := range rotations {
		t.Run(name, func(t *testing.T) {
			r := newRuns(t, "app.log")
			r.write("app.log", "a", "b")
			synctest.Test(t, func(t *testing.T) {
				r.t = t
				f := r.follow()
				defer f.end()
				f.expect("a b")
				rotate(r)
				r.write("app.log", "c")
				var rows []string
				for began := time.Now(); time.Since(began) < 3*time.Second; {
					got, err := f.reader.Read(t.Context())
					r.must(err)
					rows = append(rows, placed(got)...)
				}
				if !slices.Equal(rows, []string{"c@1:1"}) {
					t.Errorf("the rows are %v", rows)
				}
				finder := f.reader.(connector.FindingReader).NewFinder()
				defer finder.Close()
				if _, text, _ := finder.Find(t.Context(), fileline.Offset(1, 1), true); string(text) != "c" {
					t.Errorf("the finder returns %q", text)
				}
			})
		})
	}
}

func TestOffsetsRiseBeyondTheListedFiles(t *testing.T) {
	r := newRuns(t, "app.log")
	r.acceptGap = true
	for i := range 2 * spareHistory {
		put(t, r.dir, "app.log", fmt.Sprintln(i))
		r.wantPlaced(false, fmt.Sprintf("%d@%d:1", i, i))
	}
	r.wantPlaced(true, "7@7:1")
}

func TestOffsetsRiseAfterAnUncountedHistory(t *testing.T) {
	r := newRuns(t, "app.log")
	r.write("app.log", "a", "b")
	r.run()
	r.rename("app.log", "app.log.1")
	r.write("app.log", "c")
	r.run()
	id := r.file("app.log")
	r.committed[id] = append([]byte{uncountedVersion}, r.committed[id][1+8:]...)
	r.write("app.log", "d")
	r.wantPlaced(false, "d@1:2")
	r.wantPlaced(true, "a@0:1 b@0:2 c@1:1 d@1:2")
}

func TestRedrivenRowsKeepTheirOffsets(t *testing.T) {
	r := newRuns(t, "app.log")
	for i, lines := range [][]string{{"a", "b"}, {"c", "d"}, {"e", "f", "g"}, {"h"}} {
		if i > 0 {
			r.rename("app.log", fmt.Sprint("app.log-2026010", i))
		}
		r.write("app.log", lines...)
		r.run()
	}
	r.must(os.Remove(r.file("app.log-20260102")))
	s := r.source(false)
	defer s.Close()
	d, err := s.(connector.RedecodingSource).NewRedecoder(t.Context(), connectors.Split{ID: r.file("app.log")})
	r.must(err)
	for _, want := range []string{"a@0:1", "c@1:1", "h@3:1", "b@0:2", "f@2:2", "g@2:3", "e@2:1"} {
		got, err := d.Decode(t.Context(), &connector.FailedRecord{Value: []byte(want[:1]), Offset: int64(want[4] - '0')})
		r.must(err)
		if rows := placed(got); !slices.Equal(rows, []string{want}) {
			t.Errorf("the rows are %v, want %s", rows, want)
		}
	}
}
