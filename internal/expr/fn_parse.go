package expr

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
)

var parseFunctions = []builtin{
	{
		Function: Function{Name: "parse_time", Category: "time",
			Doc:    "Parses a time with a constant [layout](#time-layouts), such as `%Y-%m-%d %H:%M:%S` or `Jan _2 15:04:05`. A time without an offset is local time in the zone: an ambiguous time resolves to its first occurrence, and a skipped time moves forward by the gap. Zone abbreviations (MST) are ambiguous and rejected. A layout without a year needs `year`, or `since` for the first such time from then on. In `event_time` these arguments date the first row of each file or partition, and [the year rolls over](pipelines.md#times-without-a-year).",
			Errors: "text that does not match the layout; a day that does not exist in that year",
			Examples: []Example{
				{`parse_time("2026-01-02 03:04:05", "2006-01-02 15:04:05")`, `timestamp("2026-01-02T03:04:05Z")`},
				{`parse_time("2/1/2026 3:04 pm", "%d/%m/%Y %I:%M %p")`, `timestamp("2026-01-02T15:04:00Z")`},
				{`parse_time("Dec 10 06:55:46", "Jan _2 15:04:05", 2025)`, `timestamp("2025-12-10T06:55:46Z")`},
				{`parse_time("Jan  3 06:55:46", "Jan _2 15:04:05", timestamp("2025-11-01"))`, `timestamp("2026-01-03T06:55:46Z")`},
				{`parse_time("02/Jan/2026:03:04:05 +0100", "02/Jan/2006:15:04:05 -0700")`, `timestamp("2026-01-02T02:04:05Z")`},
				{`parse_time("2026-07-02 03:04", "2006-01-02 15:04", "America/New_York")`, `timestamp("2026-07-02T07:04:00Z")`}}},
		overloads: zoned(
			overload{params: []param{p("s", kString), fixed("layout", kString)}, result: typ{kind: kTime}, fails: true, cost: costHeavy, local: bindParseTime},
			overload{params: []param{p("s", kString), fixed("layout", kString), fixed("year", kInt)}, result: typ{kind: kTime}, fails: true, cost: costHeavy, local: bindInYear},
			overload{params: []param{p("s", kString), fixed("layout", kString), p("since", kTime)}, result: typ{kind: kTime}, fails: true, cost: costHeavy, local: bindSince},
		),
	},
	{
		Function: Function{Name: "format_time", Category: "time", Doc: "Formats a time or date with a constant [layout](#time-layouts).",
			Examples: []Example{{`format_time(timestamp("2026-01-02T03:04:05Z"), "2006-01-02")`, `"2026-01-02"`},
				{`format_time(timestamp("2026-01-02T03:04:05Z"), "%Y-%m-01, week %V")`, `"2026-01-01, week 01"`},
				{`format_time(timestamp("2026-01-02T03:04:05Z"), "15:04 -0700", "Europe/Berlin")`, `"04:04 +0100"`}}},
		overloads: append(zoned(overload{params: []param{p("t", kTime), fixed("layout", kString)}, result: typ{kind: kString}, cost: costHeavy, local: bindFormatTime}),
			overload{params: []param{p("d", kDate), fixed("layout", kString)}, result: typ{kind: kString}, cost: costHeavy, bind: bindFormatDate}),
	},
}

func bindFormatTime(consts []value, zone *time.Location, _ bool) (kernel, *argError) {
	layout, fault := checkLayout(consts[1].s)
	if fault != nil {
		return nil, fault
	}
	unit := layoutUnit(layout)
	if unit == 0 {
		return text1[int64](func(dst []byte, t int64) ([]byte, error) {
			return layout.Append(dst, time.UnixMicro(t).In(zone)), nil
		}), nil
	}
	return withClock(zone, func(clock *calendar.Clock) kernel {
		var text []byte // of the last row; the rows of a stream are close in time
		var period, offset int64
		return text1[int64](func(dst []byte, t int64) ([]byte, error) {
			wall := clock.Read(t)
			if p := calendar.FloorDiv(wall, unit); text == nil || p != period || wall-t != offset || t < scalar.EarliestTime || t > scalar.LatestTime {
				text = layout.Append(text[:0], time.UnixMicro(t).In(zone))
				period = p
				offset = wall - t
			}
			return append(dst, text...), nil
		})
	}), nil
}

// layoutUnit returns the longest of a day, an hour, a minute and a second within which a layout shows
// all wall times of one offset alike, or 0.
func layoutUnit(layout scalar.Layout) (unit int64) {
	if layout.HasZoneName() { // a zone can change its name and keep its offset
		return 0
	}
	midnight := time.Date(2001, 2, 3, 0, 0, 0, 0, time.UTC)
	for _, longer := range []int64{usPerSecond, 60 * usPerSecond, calendar.Hour, usPerDay} {
		if last := midnight.Add(time.Duration(longer-1) * time.Microsecond); layout.Distinguishes(last, midnight) {
			break
		}
		unit = longer
	}
	return unit
}

func checkLayout(text string) (scalar.Layout, *argError) {
	layout, hint, err := scalar.NewLayout(text)
	switch {
	case err != nil:
		return layout, &argError{1, fmt.Sprintf("%q %v", clip(text, 40), err), hint}
	case !layout.HasElement():
		return layout, &argError{1, fmt.Sprintf("%q has no element of a time layout", clip(text, 40)),
			`write for instance "%Y-%m-%d %H:%M:%S", or the same as "2006-01-02 15:04:05"`}
	}
	return layout, nil
}

// checkParseLayout checks the layout of parse_time. dated is set if the call says in which year
// the times are.
func checkParseLayout(text string, named, dated bool) (scalar.Layout, *argError) {
	layout, fault := checkLayout(text)
	hint, err := layout.CheckHours()
	switch hasYear := layout.HasYear(); {
	case fault != nil:
	case err != nil:
		fault = &argError{1, fmt.Sprintf("%q %v", clip(text, 40), err), hint}
	case layout.HasZoneName():
		fault = &argError{1, "zone abbreviations are ambiguous and not parsed", `use "%z", "-0700" or "Z07:00" where the text has an offset`}
	case layout.HasWeek():
		fault = &argError{1, "weeks are formatted, but not parsed", "parse the date instead"}
	case named && layout.HasOffset():
		fault = &argError{1, "the layout has an offset, so no zone is needed", ""}
	case hasYear && dated:
		fault = &argError{2, "the layout has a year already", ""}
	case !hasYear && !dated:
		fault = &argError{1, "the layout has no year", `pass the year: parse_time(s, "` + text + `", 2026)`}
	}
	return layout, fault
}

func bindParseTime(consts []value, zone *time.Location, named bool) (kernel, *argError) {
	layout, fault := checkParseLayout(consts[1].s, named, false)
	if fault != nil {
		return nil, fault
	}
	local := !layout.HasOffset() && zone != time.UTC
	return withClock(zone, func(clock *calendar.Clock) kernel {
		p := timeParser{layout: layout}
		return fn1[string, int64](func(s string) (int64, error) {
			t, err := p.parse(s)
			if err != nil || !local {
				return t.UnixMicro(), err
			}
			return clock.Instant(t.UnixMicro()), nil
		})
	}), nil
}

// timeParser parses times in a layout. It remembers the last one, since a busy log has many lines
// in each second.
type timeParser struct {
	layout scalar.Layout
	text   []byte
	time   time.Time
}

// parse parses s, without an offset as UTC.
func (p *timeParser) parse(s string) (time.Time, error) {
	if s != "" && s == string(p.text) {
		return p.time, nil
	}
	t, err := p.layout.Parse(s)
	if err != nil {
		return t, diagnosed(diagnosis.TimeMisfit, fmt.Sprintf("%q does not fit", clip(s, 60)), fmt.Sprintf(" the layout %q", p.layout))
	}
	p.text, p.time = append(p.text[:0], s...), t
	return t, nil
}

// appendTimestamp writes RFC 3339 with as many decimals as needed, UTC.
func appendTimestamp(dst []byte, t int64) ([]byte, error) {
	return time.UnixMicro(t).UTC().AppendFormat(dst, time.RFC3339Nano), nil
}
