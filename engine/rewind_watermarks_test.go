package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// rewindPastMisdatedRow runs a file on topic clicks, and lets all quiet splits follow a misdated row. It then limits max_ahead,
// rewinds, runs the file again and calls resume. It does so for a rewind to the beginning and for one to a time.
func rewindPastMisdatedRow(t *testing.T, file string, prepare func(s *site, dir string), resume func(s *site, dir string, w *worker)) {
	for _, target := range []string{"earliest", "a time"} {
		t.Run(target, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				dir := t.TempDir()
				prepare(s, dir)
				w := s.start(file, Options{Dir: dir})
				time.Sleep(5 * time.Second)
				s.click("clicks", 0, 1, 0)
				time.Sleep(10 * time.Second)
				var to time.Time
				if target == "a time" {
					to = time.Now()
				}
				s.click("clicks", 0, 2, 1000*time.Hour)
				time.Sleep(10 * time.Second)
				s.must(w.stop())

				guarded := strings.Replace(file, "max_ahead: unlimited", "max_ahead: 1h", 1)
				s.must(Rewind(t.Context(), s.options(guarded, Options{Dir: dir}), to, PauseInfo{}))
				w = s.start(guarded, Options{Dir: dir})
				time.Sleep(10 * time.Second)
				resume(s, dir, w)
			})
		})
	}
}

const misdatedClicks = `pipeline: p
on_error: drop
sinks: {out: {from: o, topic: out}}
sources:
  clicks: {topic: clicks, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s, idle: 1s, on_silence: advance, max_ahead: unlimited}}
`

// All rows stayed late after the rewind that the warning had advised: an empty partition kept the misdated watermark.
func TestARewindSetsAnIdlePartitionBack(t *testing.T) {
	const file = misdatedClicks + "operators: {o: {from: clicks, aggregate: {window: {tumbling: 2s}, compute: {v: sum(v)}}}}"
	rewindPastMisdatedRow(t, file, func(s *site, _ string) {
		s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "clicks", Partitions: 3}))
	}, func(s *site, _ string, w *worker) {
		s.click("clicks", 0, 10, 0)
		s.click("clicks", 2, 20, 0)
		time.Sleep(10 * time.Second)
		results := s.results()
		if late := w.Stats().Late; late > 0 || !strings.Contains(results[len(results)-1], `"v":30`) {
			s.t.Errorf("%d rows are late, and the results are %q", late, results)
		}
	})
}

// The tables of a join had followed the misdated row too, so their later changes would have taken effect only at its time.
func TestARewindSetsAJoinedTableBack(t *testing.T) {
	const file = misdatedClicks + `  topic: {topic: versions, schema: {k: int64, v: int64, at: timestamp(ms)}, table: {key: k}, event_time: {field: at, idle: 1s}}
  file: {file: {path: versions.jsonl, follow: true}, schema: {k: int64, v: int64, at: timestamp(ms)}, table: {key: k}, event_time: {field: at, idle: 1s}}
operators:
  first: {from: {left: clicks, right: topic}, join: {on: k, prefix: topic_}}
  second: {from: {left: first, right: file}, join: {on: k, prefix: file_}}
  o: {from: second, map: {v: v, topic: topic_v, file: file_v}}`
	addVersion := func(s *site, dir string, v int) {
		s.click("versions", 0, v, 0)
		f, err := os.OpenFile(filepath.Join(dir, "versions.jsonl"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		s.must(err)
		defer f.Close()
		_, err = fmt.Fprintf(f, `{"k":1,"v":%d,"at":%d}`+"\n", v, time.Now().UnixMilli())
		s.must(err)
	}
	rewindPastMisdatedRow(t, file, func(s *site, dir string) {
		s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "clicks", Partitions: 1}, client.TopicSpec{Name: "versions", Partitions: 1}))
		addVersion(s, dir, 100)
	}, func(s *site, dir string, _ *worker) {
		addVersion(s, dir, 200)
		time.Sleep(5 * time.Second)
		s.click("clicks", 0, 3, 0)
		time.Sleep(10 * time.Second)
		if got, want := s.results(), `{"v":3,"topic":200,"file":200}`; !slices.Contains(got, want) {
			s.t.Errorf("the results are %q, and lack %s", got, want)
		}
	})
}

// With old data, a rewind to a time left an empty partition's watermark at that time, far ahead of all rows.
func TestARewindOfOldDataSetsAnIdlePartitionBack(t *testing.T) {
	const (
		file = misdatedClicks + "operators: {o: {from: clicks, aggregate: {window: {tumbling: 1m}, compute: {v: sum(v)}}}}"
		age  = -1000 * time.Hour
	)
	for _, misdatedFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("misdated before the time: ", misdatedFirst), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "clicks", Partitions: 2}))
				waiting := strings.Replace(file, "on_silence: advance", "on_silence: wait", 1)
				w := s.start(waiting, Options{})
				s.click("clicks", 0, 1, age)
				if misdatedFirst {
					s.click("clicks", 0, 100, -age)
				}
				time.Sleep(5 * time.Second)
				to := time.Now()
				if misdatedFirst {
					s.click("clicks", 0, 0, age)
				} else {
					s.click("clicks", 0, 100, -age)
				}
				time.Sleep(5 * time.Second)
				s.must(w.stop())

				guarded := strings.Replace(waiting, "max_ahead: unlimited", "max_ahead: 1h", 1)
				s.must(Rewind(t.Context(), s.options(guarded, Options{State: &StatePolicy{AcceptGap: true}}), to, PauseInfo{}))
				w = s.start(guarded, Options{})
				time.Sleep(5 * time.Second)
				s.click("clicks", 1, 2, age)
				s.click("clicks", 0, 4, age+time.Minute)
				time.Sleep(10 * time.Second)
				results := s.results()
				if late := w.Stats().Late; late > 0 || !strings.Contains(results[len(results)-1], `"v":3}`) {
					t.Errorf("%d rows are late, and the results are %q", late, results)
				}
			})
		})
	}
}
