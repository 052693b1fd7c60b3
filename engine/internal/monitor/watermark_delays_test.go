package monitor

import (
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
