package expr

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/scalar"
)

var parseFunctions = []builtin{
	{
		Function: Function{Name: "parse_time", Category: "time",
			Doc:    "Parses a time with a constant [Go layout](https://pkg.go.dev/time#pkg-constants), such as `2006-01-02 15:04:05` or `Jan _2 15:04:05`. A time without an offset is local time in the zone: an ambiguous time resolves to its first occurrence, and a skipped time moves forward by the gap. Zone abbreviations (MST) are ambiguous and rejected. A layout without a year needs `year`, or `since` for the first such time from then on. In `event_time` they date the first row of each file or partition, and [the year rolls over](pipelines.md#times-without-a-year).",
			Errors: "text that does not match the layout; a day that does not exist in that year",
			Examples: []Example{
				{`parse_time("2026-01-02 03:04:05", "2006-01-02 15:04:05")`, `timestamp("2026-01-02T03:04:05Z")`},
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
		Function: Function{Name: "format_time", Category: "time", Doc: "Formats a time with a constant [Go layout](https://pkg.go.dev/time#pkg-constants). A layout of strftime, Java or SQL is refused with its translation.",
			Examples: []Example{{`format_time(timestamp("2026-01-02T03:04:05Z"), "2006-01-02")`, `"2026-01-02"`},
				{`format_time(timestamp("2026-01-02T03:04:05Z"), "15:04 -0700", "Europe/Berlin")`, `"04:04 +0100"`}}},
		overloads: zoned(overload{params: []param{p("t", kTime), fixed("layout", kString)}, result: typ{kind: kString}, cost: costHeavy, local: bindFormatTime}),
	},
}

func bindFormatTime(consts []value, zone *time.Location, _ bool) (kernel, *argError) {
	layout := consts[1].s
	if fault := checkLayout(layout); fault != nil {
		return nil, fault
	}
	unit := layoutUnit(layout)
	if unit == 0 {
		return text1[int64](func(dst []byte, t int64) ([]byte, error) {
			return time.UnixMicro(t).In(zone).AppendFormat(dst, layout), nil
		}), nil
	}
	return withClock(zone, func(clock *calendar.Clock) kernel {
		var text []byte // of the last row; the rows of a stream are close in time
		var period, offset int64
		return text1[int64](func(dst []byte, t int64) ([]byte, error) {
			wall := clock.Read(t)
			if p := calendar.FloorDiv(wall, unit); text == nil || p != period || wall-t != offset || t < scalar.EarliestTime || t > scalar.LatestTime {
				text, period, offset = time.UnixMicro(t).In(zone).AppendFormat(text[:0], layout), p, wall-t
			}
			return append(dst, text...), nil
		})
	}), nil
}

// layoutUnit returns the longest of a day, an hour, a minute and a second within which a layout shows
// all wall times of one offset alike, or 0.
func layoutUnit(layout string) (unit int64) {
	if strings.Contains(layout, "MST") { // a zone can change its name and keep its offset
		return 0
	}
	midnight := time.Date(2001, 2, 3, 0, 0, 0, 0, time.UTC)
	for _, longer := range []int64{usPerSecond, 60 * usPerSecond, calendar.Hour, usPerDay} {
		if last := midnight.Add(time.Duration(longer-1) * time.Microsecond); last.Format(layout) != midnight.Format(layout) {
			break
		}
		unit = longer
	}
	return unit
}

func checkLayout(layout string) *argError {
	if hint, foreign := scalar.ForeignLayout(layout); foreign {
		return &argError{1, fmt.Sprintf("%q is not a Go layout", clip(layout, 40)), hint}
	}
	if !scalar.HasElement(layout) {
		return &argError{1, fmt.Sprintf("%q has no element of a time layout", clip(layout, 40)),
			`layouts spell out the moment Jan 2 15:04:05 2006, for instance "2006-01-02 15:04:05"`}
	}
	return nil
}

// checkParseLayout checks the layout of parse_time. dated is set if the call says in which year
// the times are.
func checkParseLayout(layout string, named, dated bool) *argError {
	switch fault, hasYear := checkLayout(layout), scalar.HasYear(layout); {
	case fault != nil:
		return fault
	case strings.Contains(layout, "MST"):
		return &argError{1, "zone abbreviations are ambiguous and not parsed", `use "-0700" or "Z07:00" where the text has an offset`}
	case named && calendar.HasOffset(layout):
		return &argError{1, "the layout has an offset, so no zone is needed", ""}
	case hasYear && dated:
		return &argError{2, "the layout has a year already", ""}
	case !hasYear && !dated:
		return &argError{1, "the layout has no year", `pass the year: parse_time(s, "` + layout + `", 2026)`}
	}
	return nil
}

func bindParseTime(consts []value, zone *time.Location, named bool) (kernel, *argError) {
	layout := consts[1].s
	if fault := checkParseLayout(layout, named, false); fault != nil {
		return nil, fault
	}
	local := !calendar.HasOffset(layout) && zone != time.UTC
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
	layout string
	text   []byte
	time   time.Time
}

// parse parses s, without an offset as UTC.
func (p *timeParser) parse(s string) (time.Time, error) {
	if s != "" && s == string(p.text) {
		return p.time, nil
	}
	t, err := time.Parse(p.layout, s)
	if err != nil {
		return t, fmt.Errorf("%q does not fit the layout %q", clip(s, 60), p.layout)
	}
	p.text, p.time = append(p.text[:0], s...), t
	return t, nil
}

// appendTimestamp writes RFC 3339 with as many decimals as needed, UTC.
func appendTimestamp(dst []byte, t int64) ([]byte, error) {
	return time.UnixMicro(t).UTC().AppendFormat(dst, time.RFC3339Nano), nil
}
