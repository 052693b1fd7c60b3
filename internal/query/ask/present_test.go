package ask_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/query/outputs"
)

func notesFuture(a answer) bool {
	return slices.ContainsFunc(a.Notes, func(note string) bool { return strings.HasPrefix(note, "range: rows that are dated in the future") })
}

// One order that was dated 2072 counted in the last 24 hours, and stayed the newest row.
func TestRelativeRangeEndsNow(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		sum := []string{"n: sum(n)"}
		if got := f.check(ask.Query{Source: "p:h", From: "-90m", Compute: sum}); notesFuture(got) {
			f.Errorf("without such a row: %v", got)
		}
		f.writeAt(0, historyHours, 5) // the present
		f.writeAt(0, historyHours+1, 9000)
		f.end(true)
		const hour = rowsPerHour * (historyHours - 1)
		for _, c := range []struct {
			q     ask.Query
			want  int
			noted bool
		}{
			{ask.Query{Source: "p:h", From: "-90m", Compute: sum}, hour + 5, true},
			{ask.Query{SQL: "SELECT sum(n) AS n FROM 'p:h'", From: "-90m"}, hour + 5, true},
			{ask.Query{Source: "p:h", From: hourAt(historyHours - 1), To: "now", Order: []string{"at desc"}, Limit: "1", Select: []string{"n"}}, 5, true},
			{ask.Query{Source: "p:h", From: "-90m", To: "9999-01-01", Compute: sum}, hour + 9005, false},
			{ask.Query{Source: "p:h", From: hourAt(historyHours), Compute: sum}, 9005, false},
		} {
			if got := f.check(c.q); got.rows != fmt.Sprintf("n\n%d\n", c.want) || notesFuture(got) != c.noted {
				f.Errorf("%+v: got %v, want %d", c.q, got, c.want)
			}
		}
	})
}

// A window that has begun is in the range, whichever of its times the query goes by.
func TestCurrentWindowIsNotInTheFuture(t *testing.T) {
	hopping := lineage.Windows{Step: "1h", Zone: "UTC", Overlap: 23, Ends: true}
	for name, c := range map[string]struct {
		time, kind      string
		lineage         lineage.Column
		current, future string
	}{
		"by its end":             {"window_end", "timestamp", lineage.Column{}, "2000-01-02T00:00:00Z", "2000-01-02T01:00:00Z"},
		"by a renamed end":       {"until", "timestamp", lineage.Column{Windows: hopping}, "2000-01-02T00:00:00Z", "2000-01-02T01:00:00Z"},
		"by a date further east": {"day", "date", lineage.Column{Windows: lineage.Windows{Step: "1d", Zone: "Asia/Tokyo"}}, "2000-01-01", "2000-01-02"},
	} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.createTopic("w", "delete")
				sink := outputs.Sink{Name: "w", Topic: "w", Format: "json", Time: c.time, Lineage: lineage.Columns{c.time: c.lineage}}
				sink.Columns = []outputs.Column{{Name: "window_start", Type: "timestamp"}, {Name: c.time, Type: c.kind}, {Name: "n", Type: "int64"}}
				f.outputs.Sinks = append(f.outputs.Sinks, sink)
				f.describe()
				for i, at := range []string{c.current, c.future} {
					row := fmt.Appendf(nil, `{"window_start":"2000-01-01T0%d:00:00Z",%q:%q,"n":%d}`, i, c.time, at, i+1)
					f.must(f.writer.Append("w", 0, time.Now().UnixMilli(), nil, row))
				}
				f.end(true)
				sources := []string{"p:w"}
				if c.time == "window_end" {
					sources = append(sources, "w")
				}
				for _, source := range sources {
					got := f.check(ask.Query{Source: source, Time: c.time, Zone: "America/Lima", From: "-1d", Compute: []string{"n: sum(n)"}})
					if got.rows != "n\n1\n" || !notesFuture(got) {
						f.Errorf("%s: got %v", source, got)
					}
				}
			})
		})
	}
}
