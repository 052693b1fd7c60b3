package file

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// writeAt appends a line, and dates the file to a minute of a day in the past.
func (r *runs) writeAt(minute int, name, line string) {
	r.t.Helper()
	r.write(name, line)
	r.date(minute, name)
}

func (r *runs) date(minute int, name string) {
	r.t.Helper()
	at := time.Date(2020, 1, 1, 0, minute, 0, 0, time.UTC)
	r.must(os.Chtimes(r.file(name), at, at))
}

func (r *runs) wantRun(want string) {
	r.t.Helper()
	if got := r.run(); got != want {
		r.t.Fatalf("read %q, want %q", got, want)
	}
}

func (r *runs) wantHiddenOrder() {
	r.t.Helper()
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(r.t.Context())
	r.must(err)
	if _, err := s.Open(r.t.Context(), splits[0], r.committed[splits[0].ID]); !strings.Contains(fmt.Sprint(err), "nothing tells which of them are unread") {
		r.t.Fatalf("the run is not stopped: %v", err)
	}
}

// Every lower number counted as newer, so old files were read again, and new ones were missed.
func TestRotationToRisingNumbers(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		r := newRuns(t, "app.log")
		rotate := func(number int) {
			name := fmt.Sprint("app.log.", number)
			if r.rename("app.log", name); compressed {
				r.compress(name)
			}
		}
		r.writeAt(0, "app.log", "before the pipeline")
		rotate(7)
		r.writeAt(1, "app.log", "a")
		r.wantRun("a")
		rotate(8)
		r.writeAt(2, "app.log", "b")
		r.wantRun("b")
		for i, line := range []string{"c", "d", "e"} {
			rotate(9 + i)
			r.writeAt(3+i, "app.log", line)
		}
		r.wantRun("c d e")
		r.wantPlaced(true, "a@0:1 b@1:1 c@2:1 d@3:1 e@4:1")
	}
}

func TestRotationToRisingNumbersWithEqualTimes(t *testing.T) {
	r := newRuns(t, "app.log")
	for i, line := range []string{"a", "b", "c"} {
		r.writeAt(0, "app.log", line)
		r.wantRun(line)
		r.rename("app.log", fmt.Sprint("app.log.", i+1))
	}
}

func TestShiftedFileWithTheTimeOfItsCompression(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log", "app.log.2")
	r.writeAt(1, "app.log.1", "b")
	r.compress("app.log.2")
	r.date(2, "app.log.2.gz")
	r.writeAt(3, "app.log", "c")
	r.wantRun("b c")
}

func TestShiftedFileWithLateRows(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log", "app.log.2")
	if birthTimeAt(r.file("app.log.2")) == 0 {
		t.Skip("the file system has no creation times")
	}
	for r.write("app.log.1"); birthTimeAt(r.file("app.log.1")) == birthTimeAt(r.file("app.log.2")); r.write("app.log.1") {
		r.must(os.Remove(r.file("app.log.1"))) // until the clock has ticked
	}
	for i, row := range [][2]string{{"app.log.1", "c"}, {"app.log.2", "b"}, {"app.log", "d"}} {
		r.write(row[0], row[1])
		r.later(row[0], time.Duration(i+1)*time.Minute)
	}
	r.wantRun("b c d")
}

// A copy of the folder gave shifted numbers rising times, and an old file was read again.
func TestRotatedFilesWithNewTimes(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log.1", "old")
	r.writeAt(1, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log.1", "app.log.2")
	r.rename("app.log", "app.log.1")
	r.writeAt(10, "app.log", "b")
	r.date(11, "app.log.1")
	r.date(12, "app.log.2")
	r.wantHiddenOrder()
	r.date(13, "app.log.1")
	r.acceptGap = true
	r.wantRun("b")
	r.acceptGap = false
	r.wantRun("")
}

// New times suggested that rising numbers shift, and an old file was read again.
func TestRisingNumbersWithNewTimes(t *testing.T) {
	for name, order := range map[string][]string{"by name": {"app.log", "app.log.1", "app.log.2"}, "as if shifted": {"app.log.2", "app.log.1", "app.log"}} {
		for _, copied := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", copied ", copied), func(t *testing.T) {
				r := newRuns(t, "app.log")
				r.writeAt(0, "app.log.1", "old")
				r.writeAt(1, "app.log", "a")
				r.wantRun("a")
				r.rename("app.log", "app.log.2")
				r.write("app.log", "b")
				for i, name := range order {
					if copied {
						r.rename(name, "original of "+name)
						r.copyTruncate("original of "+name, name)
					}
					r.later(name, time.Duration(i+1)*time.Minute)
				}
				r.wantHiddenOrder()
				for i, name := range []string{"app.log.1", "app.log.2", "app.log"} {
					r.date(10+i, name)
				}
				r.acceptGap = true
				r.wantRun("b")
				r.acceptGap = false
				r.wantRun("")
			})
		}
	}
}

// Rotation itself gives the files new times, if it copies them.
func TestShiftedNumbersWithNewTimes(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	for i, line := range []string{"b", "c"} {
		name := fmt.Sprint("app.log.", 2-i)
		r.copyTruncate("app.log", name)
		r.later(name, time.Duration(i+1)*time.Minute)
		r.write("app.log", line)
	}
	r.wantRun("b c")
}

// These two histories leave the same names and times: the other file is unread if the numbers shift, and old if they rise.
func TestCompressedFilesWithNewTimes(t *testing.T) {
	for _, c := range []struct {
		rising bool
		order  []string // in which the files were written
		want   string
	}{
		{false, []string{"app.log.2.gz", "app.log.1.gz", "app.log"}, "other newest"},
		{true, []string{"app.log.1.gz", "app.log.2.gz", "app.log"}, "newest"},
	} {
		r := newRuns(t, "app.log")
		r.writeAt(1, "app.log", "a")
		if c.rising {
			r.writeAt(0, "app.log.1", "other")
		}
		r.wantRun("a")
		r.rename("app.log", "app.log.2")
		if !c.rising {
			r.write("app.log.1", "other")
		}
		r.write("app.log", "newest")
		for i, name := range []string{"app.log.2", "app.log.1"} {
			r.compress(name)
			r.later(name+".gz", time.Duration(i+1)*time.Minute)
		}
		r.later("app.log", 3*time.Minute)
		r.wantHiddenOrder()
		for i, name := range c.order {
			r.date(10+i, name)
		}
		r.acceptGap = true
		r.wantRun(c.want)
		r.acceptGap = false
		r.wantRun("")
	}
}

// Once compression was turned on, rising numbers were taken to shift: old files were read again, and a new one was missed.
func TestRisingNumbersThatBeginToBeCompressed(t *testing.T) {
	for _, c := range []struct {
		plain, read int // the highest uncompressed number, and the number of the file that was read
		stops       bool
	}{{1, 1, true}, {1, 2, true}, {2, 2, false}, {2, 3, false}} {
		r := newRuns(t, "app.log")
		for number := 1; number <= c.read+1; number++ {
			name := fmt.Sprint("app.log.", number)
			if r.writeAt(number, "app.log", name); number == c.read {
				r.wantRun(name)
			}
			if r.rename("app.log", name); number > c.plain {
				r.compress(name)
			}
		}
		r.writeAt(9, "app.log", "newest")
		if c.stops { // the compressed files could as well be older ones with the times of their compression
			r.wantHiddenOrder()
			r.compress("app.log.1")
			r.acceptGap = true
		}
		r.wantRun(fmt.Sprint("app.log.", c.read+1, " newest"))
	}
}

func TestReadFileWithTheTimeOfItsCompression(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log", "app.log.1")
	r.writeAt(1, "app.log", "b")
	r.wantRun("b")
	r.rename("app.log.1", "app.log.2")
	r.compress("app.log.2")
	r.date(2, "app.log.2.gz")
	r.rename("app.log", "app.log.1")
	r.writeAt(3, "app.log", "c")
	r.wantRun("c")
}

// A copy creates the files in any order, which says nothing about their age.
func TestRisingNumbersInACopyWithTheirTimes(t *testing.T) {
	r := newRuns(t, "app.log")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log", "original")
	r.writeAt(3, "app.log.2", "c")
	if birthTimeAt(r.file("app.log.2")) == 0 {
		t.Skip("the file system has no creation times")
	}
	for r.write("app.log.1"); birthTimeAt(r.file("app.log.1")) == birthTimeAt(r.file("app.log.2")); r.write("app.log.1") {
		r.must(os.Remove(r.file("app.log.1"))) // until the clock has ticked
	}
	r.write("app.log.1", "a")
	r.writeAt(2, "app.log.1", "b")
	r.must(os.Remove(r.file("original")))
	r.writeAt(4, "app.log", "d")
	r.wantRun("b c d")
}

func TestShiftedNumbersInACopyByName(t *testing.T) {
	r := newRuns(t, "app.log*")
	for i, name := range []string{"app.log", "app.log.1", "app.log.2"} {
		r.writeAt(i, name, name)
	}
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(t.Context())
	r.must(err)
	if len(splits) != 3 || splits[0].Partition != 2 || splits[1].Partition != 1 || splits[2].Partition != 0 {
		t.Errorf("the splits are %v, want app.log.2 to have the lowest number", splits)
	}
}

func TestRotatedFilesRankBelowTheirLog(t *testing.T) {
	for _, oldestFirst := range []string{
		"app.log.10.gz app.log.2 app.log.1 app.log",
		"app.log.1.gz app.log.2 app.log.10 app.log",
		"app.log-20260101.gz app.log-20260102 app.log",
		"app.log.1 app.log.2", // parts, for all that is known
		"app.log app.log2 app.log3",
	} {
		r, want := newRuns(t, "app.log*"), map[string]int32{}
		for i, name := range strings.Fields(oldestFirst) {
			plain, compressed := strings.CutSuffix(name, ".gz")
			if r.writeAt(i, plain, name); compressed {
				r.compress(plain)
			}
			want[r.file(name)] = int32(i)
		}
		for range 2 {
			s := r.source(false)
			splits, err := s.Splits(t.Context())
			r.must(err)
			r.must(s.Close())
			got := map[string]int32{}
			for _, split := range splits {
				got[split.ID] = split.Partition
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the numbers are %v, want %v", got, want)
			}
			r.run()
		}
	}
}

// A file that came and went between two runs became a split with a higher number than the log's.
func TestLogReadsItsRotatedFilesInAPattern(t *testing.T) {
	for _, names := range [][2]string{{"app.log.2", "app.log.1"}, {"app.log.1", "app.log.2"}, {"app-20260101.log", "app-20260102.log"}} {
		for _, compressed := range []bool{false, true} {
			r := newRuns(t, "app*")
			r.writeAt(0, "app.log", "a")
			r.wantRun("a")
			r.rename("app.log", names[0])
			if r.writeAt(1, names[1], "b"); compressed {
				r.compress(names[0])
				r.compress(names[1])
			}
			r.writeAt(2, "app.log", "c")
			r.wantRun("b c")
			r.wantRun("")
			if len(r.committed) != 1 {
				t.Errorf("%v: %d splits, want 1", names, len(r.committed))
			}
			r.wantPlaced(true, "a@0:1 b@1:1 c@2:1")
		}
	}
}

func TestSimilarNameStaysAnotherLog(t *testing.T) {
	r := newRuns(t, "app*")
	r.writeAt(0, "app.log", "a")
	r.wantRun("a")
	r.rename("app.log", "app.log-20260101")
	r.writeAt(1, "app2.log", "other")
	r.writeAt(2, "app.log", "b")
	r.wantRun("b other")
	r.write("app2.log", "more")
	r.wantRun("more")
}
