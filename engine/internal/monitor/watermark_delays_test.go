package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
)

func TestDelaysOfSplitsWithRows(t *testing.T) {
	now, minute := time.Now(), time.Minute.Microseconds()
	for name, c := range map[string]struct {
		writer string
		waited time.Duration
		want   string
	}{
		"a writer":                  {"first", 10 * time.Second, "writer"},
		"a slow producer":           {"", 10 * time.Second, "older"},
		"event time that runs fast": {"", time.Second, ""},
		"a writer that catches up":  {"first", time.Second, ""},
	} {
		ahead := WatermarkStatus{Needs: []Need{{"counts", "s", minute, now.Add(-c.waited)}}}
		ahead.Add("s", eventtime.SourceStatus{Newest: 60 * minute, LastRow: now, Slowest: eventtime.SplitStatus{ID: "t/0", Watermark: 60 * minute, LastRow: now}})
		var behind WatermarkStatus
		behind.Add("s", eventtime.SourceStatus{LastRow: now, Slowest: eventtime.SplitStatus{ID: "t/1", LastRow: now, Writer: c.writer}})
		var got Delay
		if all := ahead.with(behind).delays(now); len(all) > 0 {
			got = all[0]
		}
		if got.Cause != c.want || c.want != "" && (got.Partition != "t/1" || got.For != c.waited || got.Writer != c.writer) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Health was green while one silent source held back the results of another, whose rows kept coming.
func TestOnlyResultsThatWaitWhileInputComesAreStalled(t *testing.T) {
	const s = time.Second
	now := time.Now()
	source := func(newest, slowest, silent, idle time.Duration) eventtime.SourceStatus {
		split := eventtime.SplitStatus{ID: "t/0", Watermark: slowest.Microseconds(), LastRow: now.Add(-time.Hour)}
		return eventtime.SourceStatus{Idle: idle, Newest: newest.Microseconds(), LastRow: now.Add(-silent), Slowest: split}
	}
	silent := source(0, 0, time.Hour, 0)
	trailing := source(200*s, 0, s, 600*s)
	trailing.Slowest, trailing.SlowestIdle = eventtime.SplitStatus{}, trailing.Slowest
	behind := source(200*s, 0, s, 0)
	behind.Slowest.Behind = now.Add(-time.Hour)
	for name, c := range map[string]struct {
		sources []eventtime.SourceStatus
		want    bool
	}{
		"one source is silent":             {[]eventtime.SourceStatus{source(200*s, 200*s, s, 0), source(0, 0, 101*s, 0)}, true},
		"it has only just become due":      {[]eventtime.SourceStatus{source(110*s, 110*s, s, 0), source(0, 0, 101*s, 0)}, false},
		"the window is still open":         {[]eventtime.SourceStatus{source(90*s, 90*s, s, 0), source(0, 0, 90*s, 0)}, false},
		"all input has ended":              {[]eventtime.SourceStatus{silent}, false},
		"the other input ended long ago":   {[]eventtime.SourceStatus{source(200*s, 200*s, 600*s, 0), silent}, false},
		"a partition that is never idle":   {[]eventtime.SourceStatus{source(200*s, 0, s, 0)}, true},
		"a partition that is idle soon":    {[]eventtime.SourceStatus{source(200*s, 0, s, 30*s)}, false},
		"results that trail an idle split": {[]eventtime.SourceStatus{trailing}, false},
		"a backlog":                        {[]eventtime.SourceStatus{behind}, false},
	} {
		var f WatermarkStatus
		for i, status := range c.sources {
			f.Needs = append(f.Needs, Need{"counts", fmt.Sprint(i), (100 * s).Microseconds(), now.Add(-time.Hour)})
			f.Add(fmt.Sprint(i), status)
		}
		if all := f.delays(now); slices.ContainsFunc(all, func(d Delay) bool { return d.Stalled }) != c.want {
			t.Errorf("%s: %+v", name, all)
		}
	}
}
