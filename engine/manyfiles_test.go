package engine

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// manyFiles is several for each task of a source.
var manyFiles = 4 * max(32, runtime.GOMAXPROCS(0))

const copyFilesFile = `pipeline: p
sources: {s: {file: {path: "in/*", follow: true}, format: json, schema: {v: int64}}}
sinks: {o: {from: s, topic: out}}
`

const countFilesFile = `pipeline: p
options: {state_partitions: 2}
sources:
  s: {file: {path: "in/*", follow: true}, format: json, schema: {v: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s, idle: 10s, on_silence: advance}}
operators:
  counts: {from: s, aggregate: {window: {tumbling: 10s}, compute: {n: count()}}}
  short: {from: counts, map: {n: n}}
sinks: {o: {from: short, topic: out}}
`

func unfollowed(file string) string { return strings.Replace(file, ", follow: true", "", 1) }

// folderSite has a folder of files, whose rows are numbered.
type folderSite struct {
	*site
	dir  string
	rows int
}

func inFolderSite(t *testing.T, test func(*testing.T, *folderSite)) {
	inSite(t, func(t *testing.T, s *site) {
		f := &folderSite{site: s, dir: t.TempDir()}
		s.must(os.Mkdir(f.path(""), 0o755))
		s.tune = func(o *Options) { o.Dir = f.dir }
		test(t, f)
	})
}

func (s *folderSite) path(name string) string { return filepath.Join(s.dir, "in", name) }

func fileName(i int) string { return fmt.Sprintf("f%dx", i) }

// write appends a row for each of the event times.
func (s *folderSite) write(name string, seconds ...int) {
	var text []byte
	for _, second := range seconds {
		text = fmt.Appendf(text, "{\"v\":%d,\"t\":%d000}\n", s.rows, 1_700_000_000+second)
		s.rows++
	}
	if strings.HasSuffix(name, ".gz") {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err := w.Write(text)
		s.must(errors.Join(err, w.Close()))
		text = packed.Bytes()
	}
	f, err := os.OpenFile(s.path(name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	s.must(err)
	_, err = f.Write(text)
	s.must(errors.Join(err, f.Close()))
}

// fill writes manyFiles of one row, a second apart.
func (s *folderSite) fill() {
	for i := range manyFiles {
		s.write(fileName(i), i)
	}
}

func (s *folderSite) rename(from, to string) { s.must(os.Rename(s.path(from), s.path(to))) }

// reader returns a function that lets a pipeline catch up: in a run of its own, unless it follows its files.
func (s *folderSite) reader(file string, follow bool) func() {
	if !follow {
		return func() { s.must(s.start(unfollowed(file), Options{}).wait()) }
	}
	w := s.start(file, Options{})
	return func() {
		time.Sleep(30 * time.Second)
		s.await(w, StatusRunning)
		synctest.Wait() // or a listing at this instant could see a part of the test's next changes
	}
}

func (s *folderSite) expectEachRowOnce(after string) {
	s.t.Helper()
	got := slices.Sorted(slices.Values(s.results()))
	if all, distinct := len(got), len(slices.Compact(got)); all != s.rows || distinct != s.rows {
		s.t.Fatalf("after %s: %d results of %d rows, want %d", after, all, distinct, s.rows)
	}
}

// openFiles counts the descriptors of files in the folder, on Linux.
func (s *folderSite) openFiles() (n int) {
	synctest.Wait() // a listing at this instant opens renamed files briefly
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		if path, _ := os.Readlink(link); strings.HasPrefix(path, s.path("")+"/") {
			n++
		}
	}
	return n
}

func (s *folderSite) splitRecords() int {
	keys := map[string]bool{}
	eachRecord(s.t, s.cluster, "p.splits", true, func(key, value string, _ bool) {
		keys[key] = true
		if value == "" || !strings.HasPrefix(key, "split/") {
			delete(keys, key)
		}
	})
	return len(keys)
}

func withAndWithoutFollow(t *testing.T, test func(t *testing.T, s *folderSite, follow bool)) {
	t.Parallel()
	for _, follow := range []bool{false, true} {
		t.Run(fmt.Sprint("follow=", follow), func(t *testing.T) {
			inFolderSite(t, func(t *testing.T, s *folderSite) { test(t, s, follow) })
		})
	}
}

// A folder with more files than the process may open ended the run, since every file stayed open.
func TestFinishedFilesAreClosedAndStillNoticed(t *testing.T) {
	withAndWithoutFollow(t, func(t *testing.T, s *folderSite, follow bool) {
		s.fill()
		s.write("packed.gz", 0)
		s.write("empty")
		catchUp := s.reader(copyFilesFile, follow)
		check := func(after string) {
			t.Helper()
			catchUp()
			s.expectEachRowOnce(after)
			files, _ := os.ReadDir(s.path("")) // a followed one stays open, but only once
			if n := s.openFiles(); n > len(files) || n > 0 && !follow {
				t.Fatalf("after %s: %d of %d files are open", after, n, len(files))
			}
		}
		check("the start")
		s.fill()
		s.write("packed.gz", 0)
		s.write("empty", 0)
		check("growth")
		if follow { // otherwise they stop the run
			s.write("../next", 0)
			s.rename("../next", "f1x")
			s.must(os.Truncate(s.path("f2x"), 0))
			s.write("f2x", 0)
			check("replacements")
		}
		s.write("f3x", 0)
		s.rename("f3x", "moved")
		s.rename("f4x", "later")
		check("renames")
		s.write("later", 0)
		s.write("f5x", 0)
		s.rename("f5x", "f5x.1")
		s.write("f5x")
		check("a rotation")
		s.write("f5x.1", 0)
		check("rows for the rotated file")
		s.write("f5x", 0)
		check("rows for its successor")
		records := s.splitRecords()
		s.rename("", "../volume")
		s.must(os.Mkdir(s.path(""), 0o755))
		check("unmounting")
		if s.splitRecords() < records {
			t.Fatal("the files of an unmounted volume were forgotten")
		}
		s.must(os.Remove(s.path("")))
		s.rename("../volume", "")
		check("mounting")
	})
}

// Among a hundred followed logs, ten got a last line and were removed at once. None of those lines was read.
func TestLastRowsOfFilesThatLeave(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			inFolderSite(t, func(t *testing.T, s *folderSite) {
				s.fill()
				s.write("empty")
				s.write("packed.gz", 0)
				if restart { // which opens no reader for a finished file
					w := s.start(copyFilesFile, Options{})
					time.Sleep(30 * time.Second)
					s.must(w.stop())
				}
				catchUp := s.reader(copyFilesFile, true)
				catchUp()
				for _, name := range []string{"f1x", "empty", "packed.gz"} {
					s.write(name, 0)
					s.must(os.Remove(s.path(name)))
				}
				for _, name := range []string{"f2x", "f3x", "f4x", "f5x"} {
					s.write(name, 0)
					s.rename(name, "../"+name)
				}
				s.write("f3x", 0)
				s.write("f4x")
				s.write("f6x", 0)
				s.write("../next", 0)
				s.rename("../next", "f6x")
				time.Sleep(5 * time.Second)
				s.write("../f4x", 0) // their writers have not switched yet
				s.write("../f5x", 0)
				catchUp()
				s.write("f4x", 0)
				catchUp()
				s.expectEachRowOnce("their removal")
				if files, _ := os.ReadDir(s.path("")); s.openFiles() > len(files) {
					t.Errorf("%d files are open, and only %d are left", s.openFiles(), len(files))
				}
			})
		})
	}
}

// The positions of deleted files stayed in the splits topic for ever.
func TestDeletedFilesAreForgottenAndNotReadAgain(t *testing.T) {
	withAndWithoutFollow(t, func(t *testing.T, s *folderSite, follow bool) {
		s.fill()
		catchUp := s.reader(copyFilesFile, follow)
		catchUp()
		for i := 1; i < manyFiles; i++ {
			s.rename(fileName(i), "../"+fileName(i))
		}
		catchUp()
		if n := s.splitRecords(); n != 1+32+2 {
			t.Errorf("%d records, want those of one file, of the 32 newest deleted ones, and two for all", n)
		}
		for i := 2; i < manyFiles; i++ {
			s.rename("../"+fileName(i), fileName(i))
		}
		s.write(fileName(1), 0)
		catchUp()
		s.expectEachRowOnce("their return")
	})
}

func TestForgottenFilesRemainAGap(t *testing.T) {
	inFolderSite(t, func(t *testing.T, s *folderSite) {
		s.fill()
		file := unfollowed(strings.Replace(countFilesFile, "window: {tumbling: 10s}, ", "", 1))
		file = strings.NewReplacer("  short: {from: counts, map: {n: n}}\n", "", "from: short", "from: counts").Replace(file)
		catchUp := s.reader(file, false)
		catchUp()
		for i := range 80 {
			s.rename(fileName(i), "../"+fileName(i))
		}
		catchUp()
		for i := range 80 {
			s.rename("../"+fileName(i), fileName(i))
		}
		const gap = "about 48 rows (missing or rewritten: 48 deleted files"
		byKey := strings.Replace(file, "{compute", "{by: [v], compute", 1)
		_ = s.refused(byKey, Options{State: &StatePolicy{Rebuild: []string{"counts"}}}, gap)
		if err := Rewind(t.Context(), s.options(file, Options{}), time.Time{}, PauseInfo{}); !strings.Contains(fmt.Sprint(err), gap) {
			t.Errorf("the rewind returns %v", err)
		}
	})
}

func TestFilesThatShareATaskKeepTheirWatermarks(t *testing.T) {
	withAndWithoutFollow(t, func(t *testing.T, s *folderSite, follow bool) {
		for i := range manyFiles {
			s.write(fileName(i), 1, 11, 2, 21) // the third row is late
		}
		s.reader(countFilesFile, follow)()
		closed := map[bool]int{false: 2, true: 3}[follow] // only the clock closes the last window
		if want := slices.Repeat([]string{fmt.Sprintf(`{"n":%d}`, manyFiles)}, closed); !slices.Equal(s.results(), want) {
			t.Errorf("results %v, want %v", s.results(), want)
		}
	})
}

func TestKeysExpireByTheNewestOfManyFiles(t *testing.T) {
	inFolderSite(t, func(t *testing.T, s *folderSite) {
		s.write("a", 1000)
		s.fill()
		sources, _, _ := strings.Cut(countFilesFile, "operators:")
		s.reader(sources+"operators: {last: {from: s, table: {key: [v], expire: 1m}}}\nsinks: {o: {from: last, topic: out}}\n", false)()
		rows := map[string]bool{}
		eachRecord(t, s.cluster, "out", true, func(key, value string, _ bool) {
			rows[key] = true
			if value == "" {
				delete(rows, key)
			}
		})
		if len(rows) != 1 {
			t.Errorf("the table has %d rows, want only the newest", len(rows))
		}
	})
}

// No window closed while a folder got a file more often than idle, since each file restarted all timers.
func TestNewFilesDoNotHoldWindowsOpen(t *testing.T) {
	t.Parallel()
	const topic = "  q: {topic: in, schema: {v: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s, idle: 10s, on_silence: advance}}\noperators:"
	file := strings.NewReplacer("operators:", topic, "from: s,", "from: [s, q],").Replace(countFilesFile)
	for _, test := range []struct{ files, workers int }{{1, 1}, {manyFiles, 1}, {manyFiles, 2}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			if test.workers > 1 {
				skipIfShort(t)
			}
			inFolderSite(t, func(t *testing.T, s *folderSite) {
				for i := range test.files {
					s.write(fileName(i), 0)
				}
				for i := range test.workers {
					w := s.start(strings.Replace(file, "options: {", fmt.Sprintf("options: {workers: %d, ", test.workers), 1), Options{Worker: fmt.Sprint("w", i)})
					if i > 0 {
						s.awaitShards(w, test.workers)
					}
				}
				for second := 10; second < 70; second++ {
					s.write(fmt.Sprint("new", second), second)
					time.Sleep(time.Second)
				}
				if got := s.results(); len(got) < 4 {
					t.Errorf("only %d windows have closed while files came", len(got))
				}
				want := append([]string{fmt.Sprintf(`{"n":%d}`, test.files)}, slices.Repeat([]string{`{"n":10}`}, 6)...)
				testwait.Until(t, "the last window", func() bool { return len(s.results()) >= len(want) })
				if !slices.Equal(s.results(), want) {
					t.Errorf("results %v, want %v", s.results(), want)
				}
			})
		})
	}
}
