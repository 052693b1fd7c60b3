package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
)

const hourlyKeys = `
options: {state_memory: 8MiB}
sources:
  days: {days: {}, event_time: at}
operators:
  hours: {from: days, aggregate: {by: [key], window: {tumbling: 1h}, compute: {n: count()}}}
  some: {from: hours, filter: key == "0"}
  short: {from: some, map: {n: n}}
sinks:
  out: {from: short, keep: {}}
  late: {from: hours.late, keep: {}}
`

// dayOfKeys returns a day's rows, each with a key of its own.
func dayOfKeys(day, rows int) (all []memRow) {
	for n := range rows {
		all = append(all, memRow{fmt.Sprint(n), 1, int64(day*86400+n*86400/rows) * 1_000_000})
	}
	return all
}

// TestBackfill: all daily files were read at once, and their open windows used up the state's memory.
func TestBackfill(t *testing.T) { // not in parallel: its many tasks would starve the heartbeats of other tests
	for _, test := range []struct{ days, rows, runs int }{{8, 24_000, 1}, {150, 1000, 1}, {12, 12_000, 12}}[:testseed.Size(1, 3)] {
		days := &memSource{step: 1000}
		j := newMemJob(t, hourlyKeys, map[string]*memSource{"days": days})
		results := 0
		for day := range test.days {
			days.splits = append(days.splits, dayOfKeys(day, test.rows))
			if (day+1)%(test.days/test.runs) == 0 {
				got := j.run(0)
				results += len(got["out"])
				j.want(got["late"])
			}
		}
		if results != test.days {
			t.Errorf("%+v: %d results", test, results)
		}
	}
}

// TestEndedSplitKeepsItsHold: a file that had not grown in one run let the others close its
// windows, so its rows of the next run were late.
func TestEndedSplitKeepsItsHold(t *testing.T) {
	t.Parallel()
	day := dayOfKeys(0, 240)
	days := &memSource{step: 1}
	j := newMemJob(t, strings.Replace(hourlyKeys, "{state_memory", "{epoch_max: 5ms, state_memory", 1), map[string]*memSource{"days": days})
	for _, lengths := range [][2]int{{5, 5}, {5, 240}, {240, 240}} {
		days.splits = [][]memRow{day[:lengths[0]], day[:lengths[1]]}
		j.want(j.run(0)["late"])
	}
}

// TestAppendedOldRowLosesInATable: a finished file took the watermark of the others, so a row that was
// appended to it counted as new. It replaced a newer row, or brought a deleted one back.
func TestAppendedOldRowLosesInATable(t *testing.T) {
	const hour = 3600_000_000
	for name, test := range map[string]struct{ firstFiles, otherKeys int }{"superseded": {1, 1}, "short of memory": {2, 20_000}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := [][]memRow{{{"a", 1, hour}}, append([]memRow{{"a", 2, 5 * hour}, {"b", 0, 5 * hour}}, dayOfKeys(1, test.otherKeys)...)}
			days := &memSource{step: 1000, splits: files[:test.firstFiles]}
			j := newMemJob(t, `
options: {state_memory: 1MiB}
sources:
  days: {days: {}, event_time: at}
operators:
  latest: {from: days, table: {key: key, delete: value == 0}}
  appended: {from: latest, filter: value == 3}
  keys: {from: appended, map: {key: key}}
sinks:
  out: {from: keys, keep: {}}
`, map[string]*memSource{"days": days})
			j.run(0)
			days.splits = files
			j.run(0)
			files[0] = append(files[0], memRow{"a", 3, 2 * hour}, memRow{"b", 3, 2 * hour}, memRow{"c", 3, 2 * hour})
			j.want(j.run(0)["out"], "set c")
		})
	}
}

func TestQuietInputHoldsNoWindow(t *testing.T) {
	t.Parallel()
	const hour = 3600_000_000
	j := newMemJob(t, `
sources:
  busy: {busy: {}, event_time: {field: at, idle: never}}
  quiet: {quiet: {}, event_time: {field: at, idle: 1s}}
operators:
  hours: {from: [busy, quiet], aggregate: {window: {tumbling: 1h}, compute: {total: sum(value)}}}
  totals: {from: hours, map: {total: total}}
sinks:
  out: {from: totals, keep: {}}
`, map[string]*memSource{
		"busy":  {open: true, step: 5, splits: [][]memRow{{{"a", 2, 20 * hour}, {"a", 4, 22 * hour}}}},
		"quiet": {open: true, step: 5, splits: [][]memRow{{{"a", 1, hour}}, nil}},
	})
	j.want(j.run(2)["out"], "1", "2")
}
