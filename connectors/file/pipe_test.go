//go:build unix

package file

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/connectors"
)

func makePipe(t *testing.T, dir, name string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestPipe reads a named pipe, gives up an epoch on the way, and reads that part again.
func TestPipe(t *testing.T) {
	var text strings.Builder
	text.WriteString("s,n\n")
	for i := range 20_000 {
		fmt.Fprintf(&text, "x,%d\n", i)
	}
	for name, content := range map[string]string{"plain": text.String(), "gzip": zipped(text.String())} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := makePipe(t, dir, "p")
			wrote := make(chan error)
			go func() {
				f, err := os.OpenFile(path, os.O_WRONLY, 0)
				if err == nil {
					_, err = f.WriteString(content)
					err = errors.Join(err, f.Close())
				}
				wrote <- err
			}()
			s := newTestSource(t, dir, "p", "csv", numbered(t), false, 1000)
			var rows []string
			var committed []byte
			for epoch := 0; ; epoch++ {
				got, next, ended := readEpoch(t, s, path, committed)
				if epoch%3 == 1 && !ended {
					continue // it aborts
				}
				rows, committed = append(rows, got...), next
				if ended {
					break
				}
			}
			if err := errors.Join(<-wrote, s.Close()); err != nil {
				t.Fatal(err)
			}
			if want := strings.Count(text.String(), "\n") - 1; len(rows) != want || !slices.IsSortedFunc(rows, func(a, b string) int { return len(a) - len(b) }) {
				t.Errorf("%d rows, want %d", len(rows), want)
			}
		})
	}
}

// readEpoch reads a few results from a position.
func readEpoch(t *testing.T, s connectors.Source, path string, at []byte) (rows []string, next []byte, ended bool) {
	t.Helper()
	r, err := s.Open(t.Context(), connectors.Split{ID: path}, at)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if at != nil {
		if err := r.Committed(t.Context(), at); err != nil {
			t.Fatal(err)
		}
	}
	next = at
	for range 2 {
		got, err := r.Read(t.Context())
		if errors.Is(err, io.EOF) {
			return rows, next, true
		}
		if err != nil {
			t.Fatal(err)
		}
		rows, next = append(rows, describe(got)...), slices.Clone(got.Next)
	}
	return rows, next, false
}

// TestPipeWithoutWriter: a source that waits for a pipe's writer can be closed, and a
// pattern does not find the pipe at all.
func TestPipeWithoutWriter(t *testing.T) {
	dir := t.TempDir()
	path := makePipe(t, dir, "c.log")
	put(t, dir, "a.log", "a\n")
	s := newTestSource(t, dir, "*.log", "lines", nil, false, 100)
	splits, err := s.Splits(t.Context())
	if err != nil || len(splits) != 1 || filepath.Base(splits[0].ID) != "a.log" {
		t.Errorf("splits %v, %v", splits, err)
	}
	s = newTestSource(t, dir, "c.log", "lines", nil, false, 100)
	rows, _, ended := readEpoch(t, s, path, nil)
	if len(rows) > 0 || ended {
		t.Errorf("read %v, ended %v", rows, ended)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestOffsetsRiseFromPipeToPipe(t *testing.T) {
	r := newRuns(t, "p")
	path := makePipe(t, r.dir, "p")
	for _, want := range []string{"a@0:1", "b@1:1", "c@2:1"} {
		wrote := make(chan error, 1)
		go func() { wrote <- os.WriteFile(path, []byte(want[:1]+"\n"), 0) }()
		r.wantPlaced(false, want)
		r.must(<-wrote)
	}
}
