package expr

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/duration"
)

var timeFunctions = []builtin{
	datePart("year", "The year.", "2026", yearOf),
	datePart("month", "The month, 1 to 12.", "1", monthOf),
	datePart("day", "The day of the month, 1 to 31.", "2", dayOf),
	timePart("hour", "The hour, 0 to 23.", "3", hourOf),
	timePart("minute", "The minute, 0 to 59.", "4", minuteOf),
	timePart("second", "The second, 0 to 59.", "5", secondOf),
	datePart("weekday", "The day of the week, 0 (Sunday) to 6 (Saturday).", "5", weekdayOf),
	datePart("iso_week", "The week by ISO 8601, 1 to 53. Weeks begin on Monday, and the first has 4 January.", "1", isoWeekOf),
	datePart("iso_year", "The year that `iso_week` counts in. Around New Year it can differ from `year`.", "2026", isoYearOf),
	{
		Function: Function{Name: "add_days", Category: "time",
			Doc:      "The same local time `n` days later, or earlier if negative, also across a daylight saving change.",
			Errors:   "a time or result outside the years 1 to 9999",
			Examples: []Example{{`add_days(timestamp("2026-03-28T11:00:00Z"), 1, "Europe/Berlin")`, `timestamp("2026-03-29T10:00:00Z")`}}},
		overloads: zoned(overload{params: []param{p("t", kTime), p("n", kInt)}, result: typ{kind: kTime}, fails: true, local: bindOnCalendar(addDaysToWall)}),
	},
	{
		Function: Function{Name: "add_months", Category: "time",
			Doc:    "The same day and local time `n` months later, or earlier if negative. A day that the month lacks becomes its last.",
			Errors: "a time or result outside the years 0 to 9999",
			Examples: []Example{{`add_months(timestamp("2026-01-31T03:04:05Z"), 1)`, `timestamp("2026-02-28T03:04:05Z")`},
				{`add_months(timestamp("2026-01-15T11:00:00Z"), 6, "Europe/Berlin")`, `timestamp("2026-07-15T10:00:00Z")`}}},
		overloads: append(zoned(overload{params: []param{p("t", kTime), p("n", kInt)}, result: typ{kind: kTime}, fails: true, local: bindOnCalendar(addMonths)}),
			overload{params: []param{p("d", kDate), p("n", kInt)}, result: typ{kind: kDate}, fails: true, fn: fn2[int64, int64, int64](addMonthsToDate)}),
	},
	{
		Function: Function{Name: "truncate", Category: "time",
			Doc:    "The start of the tumbling window of length `d` that contains the time. `d` is a duration, counted from 1970-01-01 UTC, or a string; `1d`, `1w` (from Monday), `1mo` and `1y` follow the zone's calendar. As in a window, hours and minutes follow a zone's clock only if the call names that zone.",
			Errors: "a length that is not positive (a constant length is checked before the pipeline runs)",
			Examples: []Example{{`truncate(timestamp("2026-01-02T03:04:05Z"), "5m")`, `timestamp("2026-01-02T03:00:00Z")`},
				{`truncate(timestamp("2026-07-02T03:04:05Z"), "1mo", "Europe/Berlin")`, `timestamp("2026-06-30T22:00:00Z")`},
				{`truncate(timestamp("2026-01-02T03:04:05Z"), "1h", "Asia/Kolkata")`, `timestamp("2026-01-02T02:30:00Z")`}}},
		overloads: append(zoned(overload{params: []param{p("t", kTime), fixed("d", kString)}, result: typ{kind: kTime}, local: bindTruncate}),
			overload{params: []param{p("t", kTime), fixed("d", kDuration)}, result: typ{kind: kTime}, bind: func(consts []value) (kernel, *argError) {
				return truncateBy(calendar.Period{Count: consts[1].i, Unit: calendar.Elapsed}, nil)
			}},
			overload{params: []param{p("t", kTime), p("d", kDuration)}, result: typ{kind: kTime}, fails: true, fn: fn2[int64, int64, int64](truncate)},
			overload{params: []param{p("t", kDate), fixed("d", kString)}, result: typ{kind: kDate}, fails: true, bind: bindTruncateDate}),
	},
	{
		Function: Function{Name: "duration", Category: "time",
			Doc:      "A length of time from a constant text (`1h30m`, `250ms`, `7d`), or from a number of microseconds. It can be added to and subtracted from timestamps, compared, and multiplied by integers; as a column it is an int64 of microseconds.",
			Examples: []Example{{`duration("1h30m")`, "5400000000"}, {`timestamp("2026-01-02T03:04:05Z") + duration("7d")`, `timestamp("2026-01-09T03:04:05Z")`}}},
		overloads: []overload{
			{params: []param{fixed("text", kString)}, result: typ{kind: kDuration}, bind: bindDuration},
			{params: []param{p("us", kInt)}, result: typ{kind: kDuration}, cost: costLoop, fn: fn1[int64, int64](func(x int64) (int64, error) { return x, nil })},
		},
	},
	{
		Function: Function{Name: "unix", Category: "time", Doc: "The time as a whole number of `s`, `ms` or `us` since 1970-01-01 UTC, rounded down.",
			Examples: []Example{{`unix(timestamp("1970-01-01T00:01:00Z"), "s")`, "60"}}},
		overloads: []overload{{params: []param{p("t", kTime), fixed("unit", kString)}, result: typ{kind: kInt}, bind: bindUnix}},
	},
	{
		Function: Function{Name: "from_unix", Category: "time", Doc: "The time that is a number of `s`, `ms`, `us` or `ns` after 1970-01-01 UTC. Nanoseconds are rounded down to microseconds.",
			Errors:   "a number outside the timestamp range",
			Examples: []Example{{`from_unix(60, "s")`, `timestamp("1970-01-01T00:01:00Z")`}}},
		overloads: []overload{{params: []param{p("n", kInt), fixed("unit", kString)}, result: typ{kind: kTime}, fails: true, bind: bindFromUnix}},
	},
	{
		Function: Function{Name: "now", Category: "time", Signatures: []string{"now() timestamp"},
			Doc: "The present time. In a pipeline it can only bound a row's time in a [`filter`](operators.md#filter); elsewhere use the event time."},
		special: checkNow,
	},
}

func timePart(name, doc, result string, f func(wall int64) (int64, error)) builtin {
	b := builtin{
		Function: Function{Name: name, Category: "time", Doc: doc,
			Examples: []Example{{name + `(timestamp("2026-01-02T03:04:05Z"))`, result}}},
		overloads: zoned(overload{params: []param{p("t", kTime)}, result: typ{kind: kInt}, local: readClock(f)}),
	}
	if name == "hour" {
		b.Examples = append(b.Examples, Example{`hour(timestamp("2026-01-02T03:04:05Z"), "Asia/Kathmandu")`, "8"})
	}
	return b
}

// bindOnCalendar binds a function that moves a local time by n days or months.
func bindOnCalendar(add func(wall, n int64) (int64, error)) localBind {
	return func(_ []value, zone *time.Location, _ bool) (kernel, *argError) {
		return withClock(zone, func(from *calendar.Clock) kernel {
			to := *from // each stays in its own season
			return fn2[int64, int64, int64](func(t, n int64) (int64, error) {
				wall, err := add(from.Read(t), n)
				if n == 0 { // the second 02:30 of a night stays the second
					return t, err
				}
				return to.Instant(wall), err
			})
		}), nil
	}
}

func addDaysToWall(wall, n int64) (int64, error) {
	date, err := dateAt(wall)
	if err == nil {
		_, err = addDays(1)(date, n)
	}
	if err != nil {
		return 0, err
	}
	return wall + n*usPerDay, nil
}

const msgNotPositive = "the duration must be positive"

var errNotPositive = failedIn("truncate", msgNotPositive)

func truncate(t, d int64) (int64, error) {
	if d <= 0 {
		return 0, errNotPositive
	}
	return truncateTo(t, d), nil
}

func bindTruncate(consts []value, zone *time.Location, named bool) (kernel, *argError) {
	text := consts[1].s
	p, err := calendar.ParsePeriod(text)
	if err != nil { // a sign, or more days than a period has
		p.Unit = calendar.Elapsed
		p.Count, err = parseDuration(text)
	}
	switch {
	case err != nil:
		return nil, &argError{1, err.Error(), ""}
	case named && p.Unit == calendar.Elapsed && p.Count > 0:
		return truncateByLocalHours(p, zone)
	}
	return truncateBy(p, zone)
}

// truncateByLocalHours cuts like a window in hours that names a zone.
func truncateByLocalHours(p calendar.Period, zone *time.Location) (kernel, *argError) {
	if p.Count > math.MaxInt64/1000 {
		return nil, &argError{1, "with a zone the length is at most 292 years", ""}
	}
	utc, err := calendar.NewGrid(p, calendar.Period{}, zone)
	if err != nil {
		return nil, &argError{1, err.Error(), ""}
	}
	if local := calendar.LocalHours(utc, zone); local != nil {
		return startIn(local), nil
	}
	return truncateBy(p, zone)
}

func startIn(grid *calendar.Grid) kernel {
	return fn1[int64, int64](func(t int64) (int64, error) { return grid.At(t).Start, nil })
}

func truncateBy(p calendar.Period, zone *time.Location) (kernel, *argError) {
	if p.Count <= 0 {
		return nil, &argError{1, msgNotPositive, ""}
	}
	if fixed := p.In(zone); fixed.Unit == calendar.Elapsed && p.Unit != calendar.Weeks {
		return fn1[int64, int64](func(t int64) (int64, error) { return truncateTo(t, fixed.Count), nil }), nil
	}
	grid, err := calendar.NewGrid(p, calendar.Period{}, zone)
	if err != nil {
		return nil, &argError{1, err.Error(), ""}
	}
	return startIn(grid), nil
}

func bindDuration(consts []value) (kernel, *argError) {
	d, err := parseDuration(consts[0].s)
	if err != nil {
		return nil, &argError{0, err.Error(), ""}
	}
	return always(d), nil
}

// always is a kernel without arguments.
type always int64

func (a always) row(*Eval, []value) (value, error) { return value{i: int64(a)}, nil }

func (a always) columns(*Eval, *apply, []vec, []int32) vec {
	return vec{mask: 0, ints: []int64{int64(a)}}
}

// parseDuration parses an optionally negative duration as microseconds.
func parseDuration(text string) (int64, error) {
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	d, err := duration.Parse(rest)
	switch days, tooMany := strconv.ParseInt(strings.TrimSuffix(rest, "d"), 10, 32); {
	case errors.Is(err, duration.ErrRange) && tooMany == nil && negative: // microseconds go further than Go's nanoseconds
		return -days * usPerDay, nil
	case errors.Is(err, duration.ErrRange) && tooMany == nil:
		return days * usPerDay, nil
	case err != nil:
		return 0, fmt.Errorf("%q is not a duration such as 5s, 1h30m, 250ms or 7d", clip(text, 40))
	case d%time.Microsecond != 0:
		return 0, fmt.Errorf("%q is finer than a microsecond", clip(text, 40))
	case negative:
		d = -d
	}
	return d.Microseconds(), nil
}

// appendDuration writes microseconds as parseDuration reads them: 1d2h, 5m, 0.25s.
func appendDuration(dst []byte, d int64) ([]byte, error) {
	rest := uint64(d)
	if d < 0 {
		dst, rest = append(dst, '-'), -rest
	}
	for i, unit := range [...]uint64{uint64(usPerDay), uint64(calendar.Hour), uint64(60 * usPerSecond)} {
		if rest >= unit {
			dst, rest = append(strconv.AppendUint(dst, rest/unit, 10), "dhm"[i]), rest%unit
		}
	}
	if rest > 0 || d == 0 {
		dst = append(strconv.AppendFloat(dst, float64(rest)/1e6, 'f', -1, 64), 's')
	}
	return dst, nil
}

var usPerUnit = map[string]int64{"s": usPerSecond, "ms": 1000, "us": 1}

func bindUnix(consts []value) (kernel, *argError) {
	per, ok := usPerUnit[consts[1].s]
	if !ok {
		return nil, &argError{1, fmt.Sprintf("unknown unit %q", consts[1].s), `units are "s", "ms" and "us"`}
	}
	return fn1[int64, int64](func(t int64) (int64, error) { return calendar.FloorDiv(t, per), nil }), nil
}

func bindFromUnix(consts []value) (kernel, *argError) {
	if consts[1].s == "ns" {
		return fn1[int64, int64](func(n int64) (int64, error) { return calendar.FloorDiv(n, 1000), nil }), nil
	}
	per, ok := usPerUnit[consts[1].s]
	if !ok {
		return nil, &argError{1, fmt.Sprintf("unknown unit %q", consts[1].s), `units are "s", "ms", "us" and "ns"`}
	}
	return fn1[int64, int64](func(n int64) (int64, error) {
		t, over := mulInt(n, per)
		if over != 0 {
			return 0, errOverflow
		}
		return t, nil
	}), nil
}

// clock is now().
type clock struct{ base }

func (n *clock) row(e *Eval, _ int32) (value, *Fault) { return value{i: e.clock()}, nil }

func (n *clock) columns(e *Eval, _ []int32) vec { return vec{mask: 0, ints: []int64{e.clock()}} }
