package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// replay reads all committed rows again, with a new reader for each result.
func (r *runs) replay() (rows []string, deleted int64) {
	r.t.Helper()
	s := r.source(true)
	defer s.Close()
	again := s.(connectors.Replayer)
	for _, id := range slices.Sorted(maps.Keys(r.committed)) {
		split := connectors.Split{ID: id}
		e, err := again.Extent(r.t.Context(), split, r.committed[id])
		r.must(err)
		deleted += e.Deleted
		for from, ended := []byte(nil), false; !ended; {
			reader, err := again.Replay(r.t.Context(), split, from, r.committed[id])
			r.must(err)
			for had := len(rows); len(rows) == had; {
				got, err := reader.Read(r.t.Context())
				if ended = errors.Is(err, io.EOF); ended {
					break
				}
				r.must(err)
				for i := range got.Batch.Rows {
					rows = append(rows, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
				}
				from = slices.Clone(got.Next)
			}
			r.must(reader.Close())
		}
	}
	return rows, deleted
}

func (r *runs) wantReplay(want string, wantDeleted int64) {
	r.t.Helper()
	if rows, deleted := r.replay(); strings.Join(rows, " ") != want || deleted != wantDeleted {
		r.t.Errorf("a replay gives %q and lacks %d rows, want %q and %d", rows, deleted, want, wantDeleted)
	}
}

func TestReplayGivesOnlyWhatWasRead(t *testing.T) {
	r := newRuns(t, "app.log")
	r.write("app.log.2", "older than the pipeline")
	r.write("app.log", "a", "b")
	r.run()
	r.rename("app.log", "app.log.1")
	r.write("app.log", "c")
	r.run()
	r.write("app.log.1", "after the reader left")
	r.write("app.log", "not yet read")
	r.compress("app.log.1")
	r.wantReplay("a b c", 0)
	r.must(os.Remove(r.file("app.log.1.gz")))
	r.wantReplay("c", 2)
}

func TestReplayCountsForgottenFiles(t *testing.T) {
	r := newRuns(t, "app.log")
	r.acceptGap = true
	for i := range 20 {
		put(t, r.dir, "app.log", fmt.Sprintln(i))
		r.run()
	}
	r.wantReplay("19", 19)
	pos := r.committed[r.file("app.log")]
	if h, _, err := parseCommitted(pos); err != nil || len(h.ends) != spareHistory {
		t.Errorf("the history lists %d files: %v", len(h.ends), err)
	}
	if _, _, err := parseCommitted(pos[:historyFixed+endBytes]); err == nil {
		t.Error("a truncated history is accepted")
	}
}

func TestReplayUpToAnOldPosition(t *testing.T) {
	r := newRuns(t, "app.log")
	r.write("app.log", "a", "b", "c")
	r.committed[r.file("app.log")] = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, 4), 2)
	r.wantReplay("a b", 0)
}

// TestReplayWithinText covers positions that are not the offset of a line.
func TestReplayWithinText(t *testing.T) {
	var rows []string
	for i := range testseed.Size(5000, 9000) {
		rows = append(rows, fmt.Sprintf(`{"n":%d,"s":"ä😀"}`, i))
	}
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String("\ufeff" + strings.Join(rows, "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"UTF-16": wide, "CR": strings.Join(rows, "\r"), "array": "[" + strings.Join(rows, ",") + "]"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "a", text)
			connectortest.TestSource(t, connectortest.Source{Rows: len(rows), New: func(t *testing.T) connectors.Source {
				return newTestSource(t, dir, "a", "json", numbered(t), false, 1<<20)
			}})
		})
	}
}

func TestReplayOfADevice(t *testing.T) {
	s := newTestSource(t, "", os.DevNull, "lines", nil, false, 1<<20)
	defer s.Close()
	if _, err := s.(connectors.Replayer).Extent(t.Context(), connectors.Split{ID: os.DevNull}, nil); !errors.Is(err, connectors.ErrNoReplay) {
		t.Errorf("got %v, want ErrNoReplay", err)
	}
}
