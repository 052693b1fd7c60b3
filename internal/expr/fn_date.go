package expr

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var dateFunctions = []builtin{{
	Function: Function{Name: "date", Category: "conversion",
		Doc:    "Converts to a [date](#dates): a timestamp to its day in the zone, and a string or JSON value with the year first. For other layouts write `date(parse_time(s, layout))`.",
		Nulls:  "null in, null out; JSON null is null",
		Errors: "text that is not a date or has a time of day; a day that does not exist in the years 1 to 9999",
		Examples: []Example{{`date(timestamp("2026-01-31T20:00:00Z"), "Asia/Tokyo")`, `date("2026-02-01")`},
			{`date(2026, 1, 31)`, `date("2026-01-31")`}, {`date("2026-03-01") - date("2026-02-01")`, "28"}}},
	overloads: append(zoned(overload{params: []param{p("t", kTime)}, result: typ{kind: kDate}, fails: true, local: readClock(dateAt)}),
		overload{params: []param{p("d", kDate)}, result: typ{kind: kDate}, cost: costLoop, fn: fn1[int64, int64](sameInt)},
		overload{params: []param{p("s", kString)}, result: typ{kind: kDate}, fails: true, fn: fn1[string, int64](textToDate)},
		overload{params: []param{p("j", kJSON)}, result: typ{kDate, true}, fails: true, fn: fn1[string, int64](jsonToDate)},
		overload{params: []param{p("year", kInt), p("month", kInt), p("day", kInt)}, result: typ{kind: kDate}, fails: true, fn: fn3[int64, int64, int64, int64](makeDate)},
	),
}}

var errDateRange = fmt.Errorf("the result is %w", columnar.ErrDateRange)

// dateResult replaces an error with errDateRange.
func dateResult(date int64, err error) (int64, error) {
	if err != nil {
		return 0, errDateRange
	}
	return date, nil
}

func dateAt(wall int64) (int64, error) { return dateResult(scalar.DateAt(wall)) }

func textToDate(s string) (int64, error) {
	switch date, err := scalar.ParseDate(scalar.Text(s)); err {
	case nil:
		return date, nil
	case scalar.ErrDayFirst:
		return 0, diagnosed(diagnosis.AmbiguousDate, fmt.Sprintf("%q is %v", clip(s, 60), err), " Use date(parse_time(s, layout))")
	default:
		return 0, fmt.Errorf("%q is %w", clip(s, 60), err)
	}
}

func jsonToDate(j string) (int64, error) {
	s, err := jsonScalar(j)
	if err != nil {
		return 0, err
	}
	return textToDate(s)
}

func spellsDate(s string, date int64) bool {
	spelled, err := scalar.ParseDate(scalar.Text(s))
	return err == nil && spelled == date
}

func makeDate(year, month, day int64) (int64, error) {
	date, ok := scalar.MakeDate(year, month, day)
	if !ok {
		return 0, fmt.Errorf("%04d-%02d-%02d is %w", year, month, day, columnar.ErrDateRange)
	}
	return date, nil
}

func appendDate(dst []byte, date int64) ([]byte, error) { return columnar.AppendDate(dst, date), nil }

func dateToInt(date int64) (int64, error) { return date / columnar.MillisPerDay, nil }

func daysBetween(a, b int64) (int64, error) { return dateToInt(a - b) }

// addDays needs no check for overflow, which ends far outside the range of dates.
func addDays(sign int64) fn2[int64, int64, int64] {
	return func(date, days int64) (int64, error) {
		return dateResult(columnar.DateOf(date/columnar.MillisPerDay + sign*days))
	}
}

func addMonthsToDate(date, n int64) (int64, error) {
	wall, err := addMonths(scalar.Midnight(date), n)
	if err != nil {
		return 0, errDateRange
	}
	return dateAt(wall)
}

// datePart is a timePart that a date has too.
func datePart(name, doc, result string, f func(wall int64) (int64, error)) builtin {
	b := timePart(name, doc, result, f)
	b.overloads = append(b.overloads, overload{params: []param{p("d", kDate)}, result: typ{kind: kInt},
		fn: fn1[int64, int64](func(date int64) (int64, error) { return f(scalar.Midnight(date)) })})
	return b
}

func bindMidnight(_ []value, zone *time.Location, _ bool) (kernel, *argError) {
	return withClock(zone, func(clock *calendar.Clock) kernel {
		return fn1[int64, int64](func(date int64) (int64, error) { return clock.Instant(scalar.Midnight(date)), nil })
	}), nil
}

// bindTimeOnDate adds a duration to a date on the zone's clock, so that whole days end at midnight in every season.
func bindTimeOnDate(sign int64) localBind {
	return func(_ []value, zone *time.Location, _ bool) (kernel, *argError) {
		return withClock(zone, func(clock *calendar.Clock) kernel {
			return fn2[int64, int64, int64](func(date, by int64) (int64, error) {
				if by < -1<<62 || by > 1<<62 {
					return 0, errOverflow
				}
				return clock.Instant(scalar.Midnight(date) + sign*by), nil
			})
		}), nil
	}
}

func bindTruncateDate(consts []value) (kernel, *argError) {
	p, err := calendar.ParsePeriod(consts[1].s)
	if err != nil || p.Unit == calendar.Elapsed || p.Count <= 0 {
		return nil, &argError{1, "a date is truncated to days, weeks, months or years", `write for instance "1w", "1mo", "3mo" or "1y"`}
	}
	grid, err := calendar.NewGrid(p, calendar.Period{}, time.UTC)
	if err != nil {
		return nil, &argError{1, err.Error(), ""}
	}
	return fn1[int64, int64](func(date int64) (int64, error) { return dateAt(grid.At(scalar.Midnight(date)).Start) }), nil
}

func bindFormatDate(consts []value) (kernel, *argError) {
	layout, fault := checkLayout(consts[1].s)
	if fault != nil {
		return nil, fault
	}
	return text1[int64](func(dst []byte, date int64) ([]byte, error) {
		return layout.Append(dst, time.UnixMilli(date).UTC()), nil
	}), nil
}
