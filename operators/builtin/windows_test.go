package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// planned returns the aggregate of a window over rows with a column n.
func planned(t *testing.T, window operatortest.Config) (*operators.Plan, error) {
	t.Helper()
	return operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"),
		Config: operatortest.Config{"window": window, "compute": operatortest.Map{{"n", "count()"}}}}.TryPlan()
}

// TestWindowLayout: state belongs to the layout, so old texts never change.
func TestWindowLayout(t *testing.T) {
	hopping := func(size, slide string) operatortest.Config { return operatortest.Config{"size": size, "slide": slide} }
	for _, c := range []struct {
		window operatortest.Config
		want   string // or the fault
		warns  string
	}{
		{window: operatortest.Config{"tumbling": "1m"}, want: "tumbling 1m0s"},
		{window: operatortest.Config{"tumbling": "1d"}, want: "tumbling 24h0m0s"},
		{window: operatortest.Config{"tumbling": "1d", "zone": "Etc/UTC"}, want: "tumbling 24h0m0s"},
		{window: operatortest.Config{"hopping": hopping("10m", "1m")}, want: "hopping 10m0s by 1m0s"},
		{window: operatortest.Config{"hopping": hopping("1d", "1h")}, want: "hopping 24h0m0s by 1h0m0s"},
		{window: operatortest.Config{"hopping": hopping("1w", "1d"), "zone": "Europe/Berlin"}, want: "hopping 7d by 1d zone Europe/Berlin"},
		{window: operatortest.Config{"tumbling": "1d", "offset": "6h", "zone": "Europe/Berlin"}, want: "tumbling 1d offset 6h0m0s zone Europe/Berlin"},
		{window: operatortest.Config{"tumbling": "1y"}, want: "tumbling 1y zone UTC"},
		{window: operatortest.Config{"tumbling": "24h", "zone": "Europe/Berlin"}, want: "tumbling 24h0m0s zone Europe/Berlin"},
		{window: operatortest.Config{"tumbling": "1h", "zone": "Europe/Berlin"}, want: "tumbling 1h0m0s"},
		{window: operatortest.Config{"tumbling": "1h", "zone": "Asia/Kolkata"}, want: "tumbling 1h0m0s zone Asia/Kolkata"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "8h", "step": "5s"}, "zone": "Asia/Kolkata"}, want: "cumulative 8h0m0s zone Asia/Kolkata by 5s"},
		{window: operatortest.Config{"tumbling": "7d"}, want: "tumbling 168h0m0s", warns: "7d begins on Thursdays; for weeks write 1w [window-week]"},
		{window: operatortest.Config{"tumbling": "7d", "offset": "3d"}, want: "tumbling 168h0m0s offset 72h0m0s"},
		{window: operatortest.Config{"hopping": hopping("1d", "1h"), "zone": "Europe/Berlin"}, want: "hopping 1d by 1h0m0s zone Europe/Berlin"},
		{window: operatortest.Config{"hopping": hopping("48h", "1d"), "zone": "Europe/Berlin"}, want: "size (48h0m0s) is not a fixed multiple of slide (1d) in Europe/Berlin; give both in hours, in days or in months [window]"},
		{window: operatortest.Config{"hopping": hopping("1mo", "1d")}, want: "size (1mo) is not a fixed multiple of slide (1d) in UTC"},
		{window: operatortest.Config{"hopping": hopping("10m", "4m")}, want: "size (10m0s) must be a multiple of slide (4m0s) [window]"},
		{window: operatortest.Config{"hopping": hopping("1y", "5us")}, want: "is not a fixed multiple"},
		{window: operatortest.Config{"hopping": hopping("1d", "1s")}, want: "every row would count in 86400 windows; at most 8640 may overlap [window]"},
		{window: operatortest.Config{"tumbling": "1h", "offset": "1h"}, want: "window.offset:1:1: an offset of 1h0m0s is not shorter than 1h0m0s [range]"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "1d", "step": "1h"}}, want: "cumulative 24h0m0s by 1h0m0s"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "1mo", "step": "1d"}, "zone": "Asia/Kolkata"}, want: "cumulative 1mo zone Asia/Kolkata by 1d zone Asia/Kolkata"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "1d", "step": "1s"}}, want: "window.cumulative.step:1:1: every key would have results at 86400 steps; a window has at most 8640 [window]"},
		{window: operatortest.Config{"session": "30m", "longest": "12h"}, want: "session 30m0s"},
		{window: operatortest.Config{"session": "30m", "longest": "45m"}, want: "window.longest:1:1: longest must be at least twice the gap, 1h0m0s [range]"},
		{window: operatortest.Config{"session": "30m", "zone": "Europe/Berlin"}, want: "window.zone:1:1: a session begins with its first row, so zone does not apply [window]"},
		{window: operatortest.Config{"tumbling": "30m", "longest": "45m"}, want: "window.longest:1:1: longest applies only to sessions [window]"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "1h", "step": "7m"}}, want: "window.cumulative.step:1:1: size (1h0m0s) must be a multiple of step (7m0s) [window]"},
		{window: operatortest.Config{"cumulative": operatortest.Config{"size": "1h", "step": "2h"}}, want: "size (1h0m0s) must be a multiple of step (2h0m0s) [window]"},
		{window: operatortest.Config{"tumbling": "0s"}, want: "window.tumbling:1:1: must be longer than zero [range]"},
	} {
		plan, err := planned(t, c.window)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v: %v, not %s", c.window, err, c.want)
			}
			continue
		}
		if got := plan.StateLayout.String(); got != "by {} "+c.want+" compute count()" {
			t.Errorf("%v: the layout is %q, not %q", c.window, got, c.want)
		}
		if got := plan.Warnings.Error(); !strings.Contains(got, c.warns) || c.warns == "" && got != "" {
			t.Errorf("%v: lint says %q, not %q", c.window, got, c.warns)
		}
	}
}

// TestFirstEnd: monotonic, the end of the first window that contains t, and safe at
// both ends of time.
func TestFirstEnd(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, window := range []operatortest.Config{
		{"tumbling": "1us"}, {"tumbling": "1m"}, {"hopping": operatortest.Config{"size": "28us", "slide": "7us"}},
		{"tumbling": "1mo", "zone": "America/Sao_Paulo"}, {"hopping": operatortest.Config{"size": "1w", "slide": "1d"}, "zone": "Asia/Beirut"},
		{"hopping": operatortest.Config{"size": "1d", "slide": "20m"}, "zone": "Europe/Berlin"},
	} {
		plan, err := planned(t, window)
		if err != nil {
			t.Fatal(err)
		}
		firstEnd := plan.Timing.FirstEnd
		for range 10_000 {
			at := int64(rng.Uint64()) >> rng.IntN(62)
			end := firstEnd(at)
			if end <= at || at < columnar.MaxTime-1 && firstEnd(at+1) < end || firstEnd(end-1) != end {
				t.Fatalf("%v: the first window of %d ends at %d", window, at, end)
			}
		}
		if got := firstEnd(columnar.MaxTime); got != columnar.MaxTime {
			t.Errorf("%v: at the end of time %d", window, got)
		}
	}
}

// TestLocalWindows compares windows of days with a naive model: a day of the zone begins at
// the first quarter of an hour at which its clocks read midnight or later.
func TestLocalWindows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, c := range []struct{ zone, near string }{
		{"America/Sao_Paulo", "2017-10-15"}, {"Asia/Beirut", "2026-03-29"}, {"Pacific/Apia", "2011-12-30"}, {"America/Havana", "2026-11-01"},
		{"Australia/Lord_Howe", "2026-04-05"}, {"America/St_Johns", "2010-11-07"}, {"Europe/Berlin", "2026-10-25"},
	} {
		zone, err := calendar.Zone(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		middle, err := time.Parse(time.DateOnly, c.near)
		if err != nil {
			t.Fatal(err)
		}
		var days []time.Time // when each day begins
		for midnight := middle.AddDate(0, 0, -10); len(days) < 20; midnight = midnight.AddDate(0, 0, 1) {
			at := midnight.Add(-24 * time.Hour)
			for at.In(zone).Format("2006-01-02T15:04") < midnight.Format("2006-01-02T15:04") {
				at = at.Add(15 * time.Minute)
			}
			days = append(days, at)
		}
		size := 1 + rng.IntN(3) // days
		window := operatortest.Config{"tumbling": "1d", "zone": c.zone}
		if size > 1 {
			window = operatortest.Config{"hopping": operatortest.Config{"size": fmt.Sprintf("%dd", size), "slide": "1d"}, "zone": c.zone}
		}
		test := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), OutOfOrder: 1 << 60,
			Config: operatortest.Config{"window": window, "compute": operatortest.Map{{"n", "count()"}}}}
		counts := make([]int, len(days))
		for range 60 {
			at := days[4].UnixMicro() + rng.Int64N(days[14].UnixMicro()-days[4].UnixMicro())
			test.Rows = append(test.Rows, operatortest.Row{Values: []any{int64(1)}, At: at, Split: int32(rng.IntN(2))})
			for i := range len(days) - size {
				if days[i].UnixMicro() <= at && at < days[i+size].UnixMicro() {
					counts[i]++
				}
			}
		}
		for i, n := range counts {
			if n > 0 {
				end := days[i+size].UnixMicro()
				test.Want = append(test.Want, fmt.Sprintf("%d %d %d @%d", days[i].UnixMicro(), end, n, end-1))
			}
		}
		operatortest.Test(t, test)
	}
}

// TestCumulativeDays: a day on which clocks go forward has 23 steps of an hour, one on
// which they go back 25, and a row is in the results of all that follow it.
func TestCumulativeDays(t *testing.T) {
	for at, want := range map[string]int{"2026-03-29T00:00:00+01:00": 23, "2026-10-25T00:00:00+02:00": 25, "2026-10-25T23:59:59+01:00": 1} {
		day, err := time.Parse(time.RFC3339, at)
		if err != nil {
			t.Fatal(err)
		}
		results := operatortest.Run(t, operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), Config: operatortest.Config{
			"window": operatortest.Config{"cumulative": operatortest.Config{"size": "1d", "step": "1h"}, "zone": "Europe/Berlin"}, "compute": operatortest.Map{{"n", "count()"}}},
			Rows: []operatortest.Row{{Values: []any{1}, At: day.UnixMicro()}}})
		if len(results) != want {
			t.Errorf("after a row at %s there are %d results, want %d: %v", at, len(results), want, results)
		}
	}
}

// TestSuffixOfGrowingRows: collected values make savepoints cover several panes. Every window must
// still equal a tumbling one over the same rows.
func TestSuffixOfGrowingRows(t *testing.T) {
	const panes = 30
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{{"n", "count()"}, {"all", "collect(x)"}, {"most", "max(x)"}}
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "ad: string, x: string"), Config: operatortest.Config{"by": "ad", "compute": compute,
		"window": operatortest.Config{"hopping": operatortest.Config{"size": fmt.Sprintf("%dms", panes), "slide": "1ms"}}}}
	for i := range 400 {
		ad := fmt.Sprint(rng.IntN(2) * rng.IntN(30))
		c.Rows = append(c.Rows, operatortest.Row{At: int64(i * 200), Values: []any{ad, []string{"", "a", "bb"}[rng.IntN(3)]}})
	}
	got := operatortest.Run(t, c)
	var want []string
	for offset := range panes {
		c.Config["window"] = operatortest.Config{"tumbling": fmt.Sprintf("%dms", panes), "offset": fmt.Sprintf("%dms", offset)}
		want = append(want, operatortest.Run(t, c)...)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("%d results, want %d, or others", len(got), len(want))
	}
}
