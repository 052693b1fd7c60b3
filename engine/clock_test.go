package engine

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// withClockAt opens the log on a disk, while the clock shows some time after virtualStart.
//
// Reopening the log makes Pebble put channels into a sync.Pool, and no other bubble may use them. So the test must not
// be parallel, and two collections empty the pool.
func withClockAt(t *testing.T, disk *vfstest.Mem, after time.Duration, test func(*site)) {
	defer runtime.GC()
	defer runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(virtualStart.Add(after)))
		node, err := log.Open(t.Context(), log.Options{DataDir: "log", FS: disk, Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler), Groups: log.GroupOptions{InitialDelay: -1}})
		noError(t, err)
		t.Cleanup(func() { noError(t, node.Close(context.Background())) })
		s := siteOn(t, func() client.Cluster { return node.Session(log.SessionOptions{}) })
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 2}, client.TopicSpec{Name: "out", Partitions: 1}, client.TopicSpec{Name: "tens", Partitions: 1}))
		test(s)
	})
}

const arrivalFile = `
pipeline: p
options: {state_partitions: 2}
sources: {rows: {topic: in, schema: {v: int64}, event_time: {arrival: true}}}
operators:
  total: {from: rows, aggregate: {compute: {total: sum(v)}}}
  recent: {from: rows, aggregate: {by: [v], compute: {n: count()}, expire: 3d}}
  tens: {from: rows, aggregate: {window: {tumbling: 10s}, compute: {n: sum(v)}}}
  visits: {from: rows, aggregate: {window: {session: 1h}, compute: {n: sum(v)}}}
sinks:
  out: {from: total, topic: out}
  windows: {from: tens, topic: tens}`

// clockWarning returns what the status says of the clock, after a while.
func (s *site) clockWarning(after time.Duration) string {
	time.Sleep(after)
	o, err := Observe("p").Overview(s.t.Context(), s.cluster)
	s.must(err)
	if i := slices.IndexFunc(o.Losses, func(l Loss) bool { return l.Kind == "clock" }); i >= 0 {
		return o.Losses[i].String()
	}
	return ""
}

// After the clock had been a day ahead, rows got tomorrow's date for ten days, without a warning or a way back.
func TestTimeOfArrivalIsSetBack(t *testing.T) {
	disk := vfstest.NewMem()
	withClockAt(t, disk, 24*time.Hour, func(s *site) {
		w := s.start(arrivalFile, Options{})
		s.addAndExpect(1, 1)
		s.must(w.stop())
	})
	withClockAt(t, disk, 0, func(s *site) {
		w := s.start(arrivalFile, Options{State: &StatePolicy{Drop: []string{AllOperators}}})
		if got := s.clockWarning(3 * time.Second); !strings.Contains(got, "2026-01-02T00:00") || !strings.Contains(got, "--drop-state rows,") {
			t.Errorf("the status says %q", got)
		}
		s.must(w.stop())
		_ = s.refused(arrivalFile, Options{State: &StatePolicy{Drop: []string{"rows"}}}, "cannot be set back", "--drop-state visits")
		for i, policy := range []*StatePolicy{{Drop: []string{"rows", "visits"}}, nil} {
			w = s.start(arrivalFile, Options{State: policy})
			s.addAndExpect(10, 11+10*i)
			if got := s.clockWarning(15 * time.Second); got != "" || w.Stats().Late > 0 {
				t.Errorf("%d rows are late, and the status says %q", w.Stats().Late, got)
			}
			s.must(w.stop())
		}
	})
	withClockAt(t, disk, 25*time.Hour, func(s *site) {
		w := s.start(arrivalFile, Options{})
		time.Sleep(5 * time.Second)
		s.must(w.stop())
		var got []string
		eachRecord(s.t, s.cluster, "tens", true, func(_, value string, _ bool) {
			_, start, _ := strings.Cut(value, `"window_start":"`)
			_, n, _ := strings.Cut(value, `"n":`)
			got = append(got, start[:len(time.DateOnly)]+" "+strings.Trim(n, "}\n"))
		})
		if want := []string{"2026-01-01 10", "2026-01-01 10", "2026-01-02 1"}; !slices.Equal(got, want) {
			t.Errorf("the windows are %q, want %q", got, want)
		}
	})
}

func TestClockWarningEndsByItself(t *testing.T) {
	disk := vfstest.NewMem()
	withClockAt(t, disk, 18*time.Second, func(s *site) {
		w := s.start(arrivalFile, Options{})
		s.addAndExpect(1, 1)
		s.must(w.stop())
	})
	withClockAt(t, disk, 0, func(s *site) {
		w := s.start(arrivalFile, Options{})
		if during, after := s.clockWarning(70*time.Second), s.clockWarning(100*time.Second); during == "" || after != "" {
			t.Errorf("the status says %q, and later %q", during, after)
		}
		s.must(w.stop())
	})
}

// A file that is not read again must not bring the old time back.
func TestTimeOfFilesIsSetBack(t *testing.T) {
	disk, dir := vfstest.NewMem(), t.TempDir()
	file := strings.Replace(arrivalFile, "topic: in", fmt.Sprintf("file: {path: '%s/*.json', follow: true}", dir), 1)
	run := func(s *site, number int, drop ...string) (warning string) {
		s.must(os.WriteFile(filepath.Join(dir, fmt.Sprint(number, ".json")), fmt.Appendf(nil, "{\"v\":%d}\n", number), 0o600))
		w := s.start(file, Options{State: &StatePolicy{Drop: drop}})
		warning = s.clockWarning(time.Minute)
		s.expect(number-1, number*(number+1)/2)
		s.must(w.stop())
		return warning
	}
	withClockAt(t, disk, 24*time.Hour, func(s *site) { run(s, 1) })
	withClockAt(t, disk, 0, func(s *site) {
		if got := []string{run(s, 2), run(s, 3, "rows", "visits"), run(s, 4)}; got[0] == "" || got[1]+got[2] != "" {
			t.Errorf("the runs warn of %q", got)
		}
	})
}
