package file

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// runs is a pipeline that is run again and again over the files of a folder: it keeps
// nothing between runs but positions.
type runs struct {
	t         *testing.T
	dir, path string
	format    string
	committed map[string][]byte
	acceptGap bool
	log       bytes.Buffer // of all runs
}

func newRuns(t *testing.T, path string) *runs {
	return &runs{t: t, dir: t.TempDir(), path: path, format: "lines", committed: map[string][]byte{}}
}

func (r *runs) source(follow bool) connectors.Source {
	r.t.Helper()
	plan, err := SourceSpec.Plan(connectors.SourceInput{Name: "in", Config: config(r.path, follow, 1<<20), Format: format(r.format)})
	if err != nil {
		r.t.Fatal(err)
	}
	env := connectors.Env{Pipeline: "p", Dir: r.dir, Logger: slog.New(slog.NewTextHandler(&r.log, nil))}
	s, err := plan.New(env.WithService(connector.GapConsent(func() bool { return r.acceptGap })), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	s.(connector.Resumer).Resume(r.committed)
	return s
}

// run reads all there is and commits, and returns the rows of each split in order.
func (r *runs) run() string {
	r.t.Helper()
	rows, positions := r.read(1 << 30)
	maps.Copy(r.committed, positions)
	return strings.Join(rows, " ")
}

// read reads at most so many results of each split.
func (r *runs) read(most int) (rows []string, positions map[string][]byte) {
	r.t.Helper()
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	positions = map[string][]byte{}
	for _, split := range splits {
		reader, err := s.Open(r.t.Context(), split, r.committed[split.ID])
		if err != nil {
			r.t.Fatal(err)
		}
		for range most {
			got, err := reader.Read(r.t.Context())
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				r.t.Fatal(err)
			}
			for i := range got.Batch.Rows {
				rows = append(rows, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
			}
			for _, e := range got.Errors {
				rows = append(rows, "error:"+e.Err.Error())
			}
			positions[split.ID] = slices.Clone(got.Next)
		}
		if err := reader.Close(); err != nil {
			r.t.Fatal(err)
		}
	}
	return rows, positions
}

func (r *runs) file(name string) string { return filepath.Join(r.dir, name) }

func (r *runs) write(name string, lines ...string) {
	r.t.Helper()
	f, err := os.OpenFile(r.file(name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err == nil {
		_, err = f.WriteString(strings.Join(append(lines, ""), "\n"))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *runs) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *runs) rename(from, to string) {
	r.t.Helper()
	r.must(os.Rename(r.file(from), r.file(to)))
}

// copyTruncate is logrotate's way for programs that keep their file open.
func (r *runs) copyTruncate(from, to string) {
	r.t.Helper()
	text, err := os.ReadFile(r.file(from))
	r.must(err)
	r.must(os.WriteFile(r.file(to), text, 0o644))
	r.must(os.Truncate(r.file(from), 0))
}

// compress is gzip's: a new file with the time of the old one.
func (r *runs) compress(name string) {
	r.t.Helper()
	text, err := os.ReadFile(r.file(name))
	r.must(err)
	info, err := os.Stat(r.file(name))
	r.must(err)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(text)
	r.must(errors.Join(err, w.Close()))
	r.must(os.WriteFile(r.file(name+".gz"), compressed.Bytes(), 0o644))
	r.must(os.Chtimes(r.file(name+".gz"), info.ModTime(), info.ModTime()))
	r.must(os.Remove(r.file(name)))
}

// awaitTick waits until a new file is created later than the named file was modified. Within one tick of the file
// system's clock, a copy that keeps the time looks like one that does not.
func (r *runs) awaitTick(name string) {
	r.t.Helper()
	info, err := os.Stat(r.file(name))
	r.must(err)
	for born := int64(1); born != 0 && born <= info.ModTime().UnixMicro(); {
		r.write("tick")
		born = birthTimeAt(r.file("tick"))
		r.must(os.Remove(r.file("tick")))
	}
}

// later sets a file's time, where the test is faster than the clock of the file system.
func (r *runs) later(name string, by time.Duration) {
	r.t.Helper()
	at := time.Now().Add(by)
	r.must(os.Chtimes(r.file(name), at, at))
}

// TestBetweenRuns does to a file what happens to files between two runs. Once a position
// was a number of bytes alone: the new file was read from the middle of a line on, and the
// rest of the old one not at all.
func TestBetweenRuns(t *testing.T) {
	long := strings.Repeat("x", headBytes)
	for _, test := range []struct {
		name   string
		path   string // default app.log
		first  []string
		change func(r *runs)
		want   string
		warns  string
	}{
		{name: "grown", change: func(r *runs) { r.write("app.log", "c") }, want: "c"},
		{name: "nothing", change: func(*runs) {}, want: ""},
		{name: "renamed, new file", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
			r.write("app.log", "d", "e", "f")
		}, want: "c d e f"},
		{name: "renamed, no new file yet", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
		}, want: "c"},
		{name: "renamed to any name", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "yesterday")
			r.write("app.log", "d")
		}, want: "c d"},
		{name: "rotated three times, and compressed", first: []string{long, "b"}, change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.3")
			r.awaitTick("app.log.3")
			r.compress("app.log.3")
			r.write("app.log.2", "d")
			r.compress("app.log.2")
			r.write("app.log.1", "e")
			r.write("app.log", "f")
		}, want: "c d e f"},
		{name: "rotated by date", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app-20260304.log")
			r.write("app-20260305.log", "d")
			r.later("app-20260305.log", time.Minute)
			r.write("app.log", "e")
		}, want: "c d e"},
		{name: "copied and truncated", first: []string{long, "b"}, change: func(r *runs) {
			r.write("app.log", "c")
			r.copyTruncate("app.log", "app.log.1")
			r.write("app.log", "d")
		}, want: "c d"},
		{name: "copied and truncated, and the new text begins as the old one did", change: func(r *runs) {
			r.write("app.log", "c")
			r.copyTruncate("app.log", "app.log.1")
			r.later("app.log.1", time.Minute)
			r.write("app.log", "a", "b", "e")
		}, want: "c a b e"},
		{name: "renamed, and the new text begins as the old one did", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
			r.write("app.log", "a", "b", "e")
		}, want: "c a b e"},
		{name: "saved by an editor", change: func(r *runs) {
			r.rename("app.log", "app.log~")
			r.write("app.log", "a", "b", "c")
		}, want: "c"},
		{name: "rewritten by rsync", change: func(r *runs) {
			r.write(".app.log.x7", "a", "b", "c")
			r.rename(".app.log.x7", "app.log")
		}, want: "c"},
		{name: "deleted, and restored", change: func(r *runs) {
			r.must(os.Remove(r.file("app.log")))
			r.write("app.log", "a", "b", "c")
		}, want: "c"},
		{name: "deleted, and another one, with --accept-gap", change: func(r *runs) {
			r.acceptGap = true
			r.must(os.Remove(r.file("app.log")))
			r.write("app.log", "new")
		}, want: "new", warns: "are lost"},
		{name: "cut and written again, to more than before, with --accept-gap", change: func(r *runs) {
			r.acceptGap = true
			r.must(os.Truncate(r.file("app.log"), 0))
			r.write("app.log", "one", "two", "three")
		}, want: "one two three", warns: "are lost"},
		{name: "rotated, and compressed in an unknown way", change: func(r *runs) {
			r.must(os.Remove(r.file("app.log")))
			r.write("app.log.1.xz", "packed")
			r.write("app.log", "new")
		}, want: "new", warns: "are lost"},
		{name: "an unfinished line, finished", change: func(r *runs) {
			r.must(os.WriteFile(r.file("app.log"), []byte("a\nb\nc"), 0o644))
			if got := r.run(); got != "c" {
				r.t.Errorf("the unfinished line: %q", got)
			}
			if got := r.run(); got != "" {
				r.t.Errorf("the unfinished line, again: %q", got)
			}
			r.write("app.log", "", "d")
		}, want: "d"},
		{name: "an unfinished line, longer", change: func(r *runs) {
			r.must(os.WriteFile(r.file("app.log"), []byte("a\nb\nc"), 0o644))
			r.run()
			r.write("app.log", "cc", "d")
			s := r.source(false)
			defer s.Close()
			reader, err := s.Open(r.t.Context(), connectors.Split{ID: r.file("app.log")}, r.committed[r.file("app.log")])
			expectRefusal(r.t, reader, err)
			r.acceptGap = true
		}, want: "ccc d"},
		{name: "a pattern that finds both names", path: "app.log*", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
			r.write("app.log", "d")
		}, want: "c d"},
		{name: "a pattern, rotated over several runs", path: "app.log*", first: []string{long, "b"}, change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
			r.write("app.log", "d")
			if got := r.run(); got != "c d" {
				r.t.Errorf("the second run: %q", got)
			}
			r.rename("app.log.1", "app.log.2")
			r.compress("app.log.2")
			r.rename("app.log", "app.log.1")
			r.write("app.log", "e")
		}, want: "e"},
		{name: "a pattern that does not find the old name", path: "*.log", change: func(r *runs) {
			r.write("app.log", "c")
			r.rename("app.log", "app.log.1")
			r.write("other.log", "o")
		}, want: "c o"},
		{name: "a pattern and a link", path: "*.log", change: func(r *runs) {
			r.must(os.Symlink("app.log", r.file("current.log")))
			r.write("app.log", "c")
		}, want: "c"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.path == "" {
				test.path = "app.log"
			}
			if test.first == nil {
				test.first = []string{"a", "b"}
			}
			r := newRuns(t, test.path)
			r.write("app.log", test.first...)
			if got, want := r.run(), strings.Join(test.first, " "); got != want {
				t.Fatalf("the first run read %.40q", got)
			}
			test.change(r)
			if got := r.run(); got != test.want {
				t.Errorf("read %.80q, want %q", got, test.want)
			}
			if got := r.run(); got != "" {
				t.Errorf("the last run read %.80q again", got)
			}
			if test.warns == "" && r.log.Len() > 0 || !strings.Contains(r.log.String(), test.warns) {
				t.Errorf("warned %q, want %q", r.log.String(), test.warns)
			}
		})
	}
}

// TestGrownUTF16: a position in the first piece of decoded text was taken for its beginning.
func TestGrownUTF16(t *testing.T) {
	r := newRuns(t, "app.log")
	for _, step := range []struct{ text, want string }{{"\xff\xfea\x00\n\x00", "a"}, {"b\x00\n\x00c\x00", "b c"}, {"\n\x00d\x00", "d"}} {
		f, err := os.OpenFile(r.file("app.log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		r.must(err)
		_, err = f.WriteString(step.text)
		r.must(errors.Join(err, f.Close()))
		if got := r.run(); got != step.want {
			t.Errorf("read %q, want %q", got, step.want)
		}
	}
}

// TestOldPosition: positions once were 16 bytes, offset and line.
func TestOldPosition(t *testing.T) {
	for _, test := range []struct {
		text   string
		offset byte
		want   string
	}{
		{"a\nb\nc\n", 4, "c"},
		{"a\nb\nc\n", 6, ""},
		{"a\nb", 3, ""},       // the last line had no end
		{"a\nb\nc\n", 3, "c"}, // it has one now
		{"new\n", 9, "new"},   // another file
		{"first\nnext\n", 8, "next"},
	} {
		r := newRuns(t, "app.log")
		r.acceptGap = test.want == "next" // the position lies within that line
		put(t, r.dir, "app.log", test.text)
		r.committed[r.file("app.log")] = []byte{0, 0, 0, 0, 0, 0, 0, test.offset, 0, 0, 0, 0, 0, 0, 0, 1}
		if got := r.run(); got != test.want {
			t.Errorf("%q from byte %d: %q, want %q", test.text, test.offset, got, test.want)
		}
	}
}

// TestFollowRotated: a followed file is replaced, in each way, while it is read.
func TestFollowRotated(t *testing.T) {
	for name, rotate := range map[string]func(r *runs){
		"renamed":              func(r *runs) { r.rename("app.log", "app.log.1") },
		"deleted":              func(r *runs) { r.must(os.Remove(r.file("app.log"))) },
		"copied and truncated": func(r *runs) { r.copyTruncate("app.log", "app.log.1") },
	} {
		for _, path := range []string{"app.log", "app.log*"} {
			t.Run(name+" "+path, func(t *testing.T) {
				r := newRuns(t, path)
				r.write("app.log", "a")
				synctest.Test(t, func(t *testing.T) {
					r.t = t
					f := r.follow()
					defer f.end()
					f.expect("a")
					r.write("app.log", "b", "the last has no end")
					r.must(os.Truncate(r.file("app.log"), int64(len("a\nb\nthe last has no end"))))
					rotate(r)
					time.Sleep(time.Second) // log rotation may take a while
					r.write("app.log", "c")
					f.expect("b the last has no end c")
					r.write("app.log", "d")
					f.expect("d")
				})
			})
		}
	}
}

// following reads the one split of a source until told to end.
type following struct {
	runs   *runs
	reader connectors.Reader
	source connectors.Source
}

func (r *runs) follow() *following {
	r.t.Helper()
	s := r.source(true)
	splits, err := s.Splits(r.t.Context())
	if err != nil || len(splits) != 1 {
		r.t.Fatalf("splits %v, %v", splits, err)
	}
	reader, err := s.Open(r.t.Context(), splits[0], r.committed[splits[0].ID])
	r.must(err)
	return &following{r, reader, s}
}

// expect reads for three seconds.
func (f *following) expect(want string) {
	f.runs.t.Helper()
	var rows []string
	for began := time.Now(); time.Since(began) < 3*time.Second; {
		got, err := f.reader.Read(f.runs.t.Context())
		f.runs.must(err)
		for i := range got.Batch.Rows {
			rows = append(rows, strings.Clone(got.Batch.Cols[0].ValueStr(i)))
		}
	}
	if got := strings.Join(rows, " "); got != want {
		f.runs.t.Fatalf("read %q, want %q", got, want)
	}
}

func (f *following) end() {
	f.runs.must(errors.Join(f.reader.Close(), f.source.Close()))
}

// TestSecondReader: one that only looks ahead took the mark that a split's file is being
// read with it when it closed, so a rotated file was read once more under its new name.
func TestSecondReader(t *testing.T) {
	r := newRuns(t, "*.log")
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("app.log", "a\nb\n")
	s := r.source(false)
	defer s.Close()
	splits := func() (names []string) {
		all, err := s.Splits(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, split := range all {
			names = append(names, filepath.Base(split.ID))
		}
		return names
	}
	splits()
	split := connectors.Split{ID: filepath.Join(r.dir, "app.log")}
	open := func(pos []byte) (connectors.Reader, []byte) {
		rd, err := s.Open(t.Context(), split, pos)
		if err != nil {
			t.Fatal(err)
		}
		read, err := rd.Read(t.Context())
		if errors.Is(err, io.EOF) {
			return rd, nil
		} else if err != nil {
			t.Fatal(err)
		}
		return rd, bytes.Clone(read.Next)
	}
	first, at := open(nil)
	defer first.Close()
	second, _ := open(at)
	second.Close()
	if err := os.Rename(split.ID, filepath.Join(r.dir, "app.1.log")); err != nil {
		t.Fatal(err)
	}
	write("app.log", "c\n")
	if got := splits(); !slices.Equal(got, []string{"app.log"}) {
		t.Errorf("splits %v, want app.log alone, which reads both", got)
	}
}

func TestPositionBytes(t *testing.T) {
	at := position{offset: 9, line: 1, skip: 2, cut: 3, file: identity{4, 5, 6, 7, 8, 9}, past: []identity{{10, 11, 12, 13, 14, 15}}}
	got, err := parsePosition(at.bytes())
	if err != nil || fmt.Sprint(got) != fmt.Sprint(at) {
		t.Errorf("%v came back as %v, %v", at, got, err)
	}
	summed := at
	summed.digest = digest{16, 17, 18}
	if got, err := parsePosition(summed.bytes()); err != nil || fmt.Sprint(got) != fmt.Sprint(summed) {
		t.Errorf("%v came back as %v, %v", summed, got, err)
	}
	for n := 1; n < len(at.bytes()); n++ {
		if _, err := parsePosition(at.bytes()[:n]); err == nil && n != 16 && n != positionFixed+identityBytes {
			t.Errorf("%d bytes are a position", n)
		}
	}
}
