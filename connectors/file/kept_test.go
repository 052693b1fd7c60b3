package file

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
)

// leaveRoomFor lowers the limit on open files so that sources can have about that many. It closes those of other tests.
func leaveRoomFor(t *testing.T, files int) (limit *int) {
	if countDescriptors() == 0 {
		t.Skip("the system does not list descriptors")
	}
	usual := maxOpenFiles
	t.Cleanup(func() {
		maxOpenFiles = usual
		descriptors.measure()
	})
	limit = new(0)
	maxOpenFiles = func() int { return *limit }
	descriptors.measure()
	used := countDescriptors() + files
	*limit = max(used+leastReserve, used*4/3)
	return limit
}

func openFiles() int {
	descriptors.mu.Lock()
	defer descriptors.mu.Unlock()
	return descriptors.open
}

// writeLogs writes logs of one line, each a minute newer than the one before.
func (r *runs) writeLogs(n int) {
	for i := range n {
		name := fmt.Sprint("c", i, "x.log")
		r.write(name, "started")
		r.later(name, time.Duration(i-n)*time.Minute)
	}
}

// removeLog removes a log right after its last line.
func (r *runs) removeLog(i int) {
	name := fmt.Sprint("c", i, "x.log")
	r.write(name, fmt.Sprint("last", i))
	r.must(os.Remove(r.file(name)))
}

// A quiet log got a last line just before it was removed, and neither the line nor a warning appeared.
func TestTheQuietestFilesAreClosedWithAWarning(t *testing.T) {
	const logs, tooLow, vanished = 60, "too low to keep all followed files open", "kept them closed"
	limit := leaveRoomFor(t, logs)
	synctest.Test(t, func(t *testing.T) {
		one, other := newRuns(t, "*.log"), newRuns(t, "*.log")
		one.writeLogs(logs)
		other.writeLogs(logs)
		pollOne, pollOther := one.polling(), other.polling()
		poll := func() string {
			time.Sleep(discoverInterval)
			return pollOne() + "|" + pollOther()
		}
		poll()
		for _, r := range []*runs{one, other} {
			r.removeLog(0)
			r.removeLog(logs - 1)
		}
		if got := poll(); got != "last59|last59" {
			t.Errorf("read %q, want the last lines of the recent logs", got)
		}
		for range 10 {
			poll()
		}
		for _, r := range []*runs{one, other} {
			said := r.log.String()
			if strings.Count(said, tooLow) != 1 || strings.Count(said, vanished) != 1 || !strings.Contains(said, "files=1 file="+r.file("c0x.log")) {
				t.Fatalf("want one warning of the limit, and one of the quiet log:\n%s", said)
			}
		}

		*limit, _ = strconv.Atoi(regexp.MustCompile(`hard limit to (\d+)`).FindStringSubmatch(one.log.String())[1])
		poll()
		one.removeLog(1)
		other.removeLog(1)
		if got := poll(); got != "last1|last1" {
			t.Errorf("with the advised limit, read %q", got)
		}
	})
}

func TestADeletedFileIsKeptUntilItsRowsHaveCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, before := newRuns(t, "*.log"), openFiles()
		put(t, r.dir, "a.log", "one\nunfinished")
		s := r.source(true).(*source)
		defer s.Close()
		list := func() string {
			time.Sleep(2 * goneAfter)
			s.Resume(r.committed)
			splits, err := s.Splits(t.Context())
			r.must(err)
			return splits[0].ID
		}
		list()
		s.BeginSharing()()
		r.must(os.Remove(r.file("a.log")))
		for range 3 { // the epoch fails twice
			delete(r.committed, r.file("a.log"))
			in, err := s.Open(t.Context(), connectors.Split{ID: list()}, nil)
			r.must(err)
			got, err := in.Read(t.Context())
			r.must(err)
			if got.Batch.Rows != 1 {
				t.Fatalf("read %d rows, want 1", got.Batch.Rows)
			}
			r.committed[r.file("a.log")] = bytes.Clone(got.Next)
			r.must(in.Close())
		}
		if split := list(); split == r.file("a.log") || openFiles() != before || strings.Contains(r.log.String(), "lost") {
			t.Errorf("the split is %s, %d files are open, and the log has %s", split, openFiles()-before, &r.log)
		}
	})
}

func TestAKeptFileIsReadOnceUnderANewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "*.log")
		r.write("a.log")
		poll := r.polling()
		poll()
		r.write("a.log", "one")
		r.rename("a.log", "b.log")
		if got := poll() + poll(); got != "one" {
			t.Errorf("read %q", got)
		}
	})
}
