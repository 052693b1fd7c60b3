package codec

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// timeFormatField is the option of all formats that read times from text.
var timeFormatField = spec.Field{Name: "time_format", Type: spec.String, Example: "02/01/2006 15:04",
	Doc: "the time format, if it is not one of the [defaults](#json): a [Go layout](https://pkg.go.dev/time#pkg-constants), " +
		"which is 2 January 2006, 15:04:05 in that format. `epoch` reads every number as Unix time"}

// zoneField accompanies timeFormatField.
var zoneField = spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
	Doc: "the time zone of times without one; defaults to the pipeline's"}

// epochs is the time_format that reads every number as Unix time.
const epochs = "epoch"

// timeReader parses times from text and numbers for all formats. The zero value uses the defaults.
type timeReader struct {
	layout  string         // tried first, unless it is empty
	local   bool           // the layout has no offset
	epochs  bool           // every number is Unix time
	days    bool           // small numbers are days since 1970, and no number is a yyyymmdd date
	clock   calendar.Clock // the zone of times without an offset
	warning string         // about the numbers read so far
}

func newTimeReader(cfg spec.Config) (timeReader, error) {
	v := cfg.Values[timeFormatField.Name]
	r := timeReader{epochs: v.Text == epochs, clock: calendar.NewClock(cfg.Values[zoneField.Name].Zone)}
	if v.Text == "" || r.epochs {
		return r, nil
	}
	a, b := time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC), time.Date(2007, 2, 3, 4, 5, 6, 0, time.UTC)
	if a.Format(v.Text) == b.Format(v.Text) || strings.Contains(v.Text, "MST") {
		e := spec.Errorf(v.Pos, "type-mismatch", "time_format %q must be a layout with a year and no zone name", v.Text)
		e.Hint = `write 2 January 2006, 15:04:05 as the times are written, such as "02/01/2006 15:04"`
		return timeReader{}, e
	}
	r.layout, r.local = v.Text, !calendar.HasOffset(v.Text)
	return r, nil
}

var (
	errTimeText = errors.New("not a time; write it as 2026-01-31T10:00:00Z, or describe it by time_format")
	errDayFirst = errors.New(`ambiguous: day or month first? Set time_format: "02/01/2006" or "01/02/2006", or read text and use parse_time`)
	errNoDate   = errors.New("neither a date nor likely a number since 1970; set time_format: epoch if it is one")
)

// read reads a time in microseconds: by the layout, as a number in the unit, or as
// text.
func (r *timeReader) read(text []byte, unit columnar.Unit) (int64, error) {
	if r.layout != "" {
		if t, err := time.Parse(r.layout, string(text)); err == nil {
			return r.instant(t.UnixMicro(), r.local), nil
		}
	}
	if d, end := scanDecimal(text, 0); end == len(text) && end > 0 {
		return r.number(d, unit)
	}
	t, local, err := parseTime(text)
	return r.instant(t, local), err
}

// instant converts t from wall-clock time in the reader's zone if local is set.
func (r *timeReader) instant(t int64, local bool) int64 {
	if local {
		return r.clock.Instant(t)
	}
	return t
}

// Numbers that fall in the years 1971 to 2099 are accepted without further checks.
var (
	plausibleFrom = calendar.DayNumber(1971, 1, 1) * microsPerDay
	plausibleEnd  = calendar.DayNumber(2100, 1, 1) * microsPerDay
)

// plausibleRange is that range in one unit, with the unit's factor to microseconds.
type plausibleRange struct{ scale, from, end int64 }

// plausible is indexed by unit. Nanoseconds have no integer factor and so no range. Milliseconds
// start above the numbers that could be yyyymmddhhmm dates.
var plausible = [...]plausibleRange{
	columnar.Second:      {1_000_000, plausibleFrom / 1_000_000, plausibleEnd / 1_000_000},
	columnar.Millisecond: {1000, minuteEnd, plausibleEnd / 1000},
	columnar.Microsecond: {1, plausibleFrom, plausibleEnd},
	columnar.Nanosecond:  {},
}

// number reads a time that is a number.
func (r *timeReader) number(d decimal, unit columnar.Unit) (int64, error) {
	if r.days && d.plain && d.mantissa < maxDays {
		day, err := d.scaled(0, false)
		return day * microsPerDay, err
	}
	micros, err := d.scaled(unitShift(unit), true)
	if r.warning == "" && !r.epochs && !r.days && err == nil {
		if date, ok := likeMinute(d); ok {
			r.warning = fmt.Sprintf(`numbers in a column of %s are times of %d, but of %d as yyyymmddhhmm; if so, set time_format: "200601021504"`,
				unitType(unit), yearOf(micros), yearOf(date))
		}
	}
	if r.epochs || err == nil && micros >= plausibleFrom && micros < plausibleEnd {
		return micros, err
	}
	if d.plain && !d.negative && !r.days && likeDate(int64(d.mantissa)) {
		t, err := dateNumber(int64(d.mantissa))
		return r.instant(t, true), err
	}
	if r.warning == "" && likeSheetDay(d) {
		r.warning = fmt.Sprintf("numbers in a column of %s are times of 1970; if a spreadsheet wrote its dates as numbers of days, give those cells a date format", unitType(unit))
	}
	right, year := likelyUnit(d)
	switch declared, likely := unitType(unit), unitType(right); {
	case year == 0 || right == unit:
		return micros, err
	case err == nil && micros < microsPerHour: // could be test data counting up from 0
		r.warning = fmt.Sprintf("numbers in a column of %s are times of 1970, but of %d as %s", declared, year, likely)
		return micros, nil
	case err == nil && micros < plausibleFrom:
		return 0, fmt.Errorf("a time of January 1970 as %s, but of %d as %s: declare the column %[3]s, or set time_format: epoch if 1970 is right", declared, year, likely)
	default:
		return 0, fmt.Errorf("out of range as %s, but in %d as %s: declare the column %[3]s", declared, year, likely)
	}
}

// maxDays exceeds the days from 1970 to any date in the years 1 to 9999. As milliseconds, such
// numbers would fall in the first hour of 1970.
const maxDays = 2_932_897

// likeSheetDay reports whether d looks like a spreadsheet date (days since 1899-12-30) in 2000 to
// 2049. Round numbers are more likely test data.
func likeSheetDay(d decimal) bool {
	days, err := d.scaled(0, true)
	return err == nil && days >= 36_526 && days < 54_789 && days%100 != 0
}

// likelyUnit returns the unit in which d falls in 2001 to 2037, and the year, or year 0. At most
// one unit qualifies.
func likelyUnit(d decimal) (columnar.Unit, int) {
	for _, unit := range []columnar.Unit{columnar.Second, columnar.Millisecond, columnar.Microsecond, columnar.Nanosecond} {
		if micros, err := d.scaled(unitShift(unit), true); err == nil && micros >= 1e9*microsPerSecond && micros < 1<<31*microsPerSecond {
			return unit, yearOf(micros)
		}
	}
	return columnar.Second, 0
}

func yearOf(micros int64) int {
	year, _, _ := calendar.Date(calendar.FloorDiv(micros, microsPerDay))
	return int(year)
}

func unitType(unit columnar.Unit) columnar.Type {
	return columnar.Type{Kind: columnar.Timestamp, Unit: unit}
}

// likeDate reports whether n looks like 20260304 or 20260304101500, for years 1900 to 2099. As Unix
// time it would be in 1970 or after 2500 in every unit.
func likeDate(n int64) bool {
	return uint64(n-19_000_101) < 20_991_232-19_000_101 || uint64(n-19_000_101_000_000) < 20_991_232_000_000-19_000_101_000_000
}

// Numbers such as 202603041015 are either yyyymmddhhmm (1900 to 2099) or milliseconds in 1976.
const (
	minuteFrom = 1900_01_01_00_00
	minuteEnd  = 2099_12_31_23_59 + 1
)

// likeMinute parses d as yyyymmddhhmm if possible.
func likeMinute(d decimal) (micros int64, ok bool) {
	if !d.plain || d.negative || d.mantissa < minuteFrom || d.mantissa >= minuteEnd {
		return 0, false
	}
	micros, err := dateNumber(int64(d.mantissa) * 100)
	return micros, err == nil
}

func dateNumber(n int64) (int64, error) {
	clock := int64(0)
	if n > 1e8 {
		clock, n = n%1e6, n/1e6
	}
	year, month, day := int(n/1e4), int(n/100%100), int(n%100)
	hour, minute, second := clock/1e4, clock/100%100, clock%100
	if month < 1 || month > 12 || day < 1 || day > daysIn(year, month) || hour > 23 || minute > 59 || second > 59 {
		return 0, errNoDate
	}
	return calendar.DayNumber(int64(year), int64(month), int64(day))*microsPerDay + (hour*3600+minute*60+second)*microsPerSecond, nil
}

// parseTime parses a year-first time, truncated to microseconds. Without a zone, it reads the time
// as UTC and sets local.
func parseTime(s []byte) (micros int64, local bool, err error) {
	if t, ok := parseRFC3339(s); ok {
		return t, false, nil
	}
	p := timeParser{rest: s}
	t := p.date()
	if len(p.rest) == 1 && p.take("Zz") != 0 { // a date in UTC, as java.time writes it
		p.zoned = true
	} else if len(p.rest) > 0 {
		t += p.clock()
	}
	if p.bad || len(p.rest) > 0 {
		if dayFirst(s) {
			return 0, false, errDayFirst
		}
		return 0, false, errTimeText
	}
	return t, !p.zoned, nil
}

// dayFirst reports whether s starts with a date such as 04/03/2026, whose order is ambiguous.
func dayFirst(s []byte) bool {
	p := timeParser{rest: s}
	p.number(1, 2)
	sign := p.take("/.-")
	p.number(1, 2)
	again := p.take("/.-")
	p.number(2, 4)
	return !p.bad && sign != 0 && again == sign
}

// timeParser parses a time from left to right. The first missing part sets bad.
type timeParser struct {
	rest  []byte
	bad   bool
	zoned bool // there is a zone
}

// number consumes between least and most digits.
func (p *timeParser) number(least, most int) int {
	n, i := 0, 0
	for ; i < len(p.rest) && i < most && p.rest[i]-'0' <= 9; i++ {
		n = n*10 + int(p.rest[i]-'0')
	}
	if i < least {
		p.bad = true
	}
	p.rest = p.rest[i:]
	return n
}

// take consumes and returns the next character if it is in set, and otherwise returns 0.
func (p *timeParser) take(set string) byte {
	if len(p.rest) == 0 || strings.IndexByte(set, p.rest[0]) < 0 {
		return 0
	}
	c := p.rest[0]
	p.rest = p.rest[1:]
	return c
}

// date parses 2026-03-04, 2026/3/4 or 20260304.
func (p *timeParser) date() int64 {
	year := p.number(4, 4)
	sign := p.take("-/")
	short := 1
	if sign == 0 {
		short = 2
	}
	month := p.number(short, 2)
	if p.take("-/") != sign {
		p.bad = true
	}
	day := p.number(short, 2)
	if p.bad || month < 1 || month > 12 || day < 1 || day > daysIn(year, month) {
		p.bad = true
		return 0
	}
	return calendar.DayNumber(int64(year), int64(month), int64(day)) * microsPerDay
}

// clock parses the time of day, such as T10:15, 10:15:00.25 +0100 or T101500Z.
func (p *timeParser) clock() int64 {
	if p.take("Tt ") == 0 {
		p.bad = true
	}
	hour, second, micros := p.number(2, 2), 0, int64(0)
	colon := p.take(":")
	minute := p.number(2, 2)
	if len(p.rest) > 0 && (colon == 0 && p.rest[0]-'0' <= 9 || colon != 0 && p.take(":") != 0) {
		second = p.number(2, 2)
		if p.take(".,") != 0 {
			micros = p.fraction()
		}
	}
	if hour > 23 || minute > 59 || second > 59 {
		p.bad = true
	}
	return int64(hour*3600+minute*60+second-p.zone())*microsPerSecond + micros
}

func (p *timeParser) fraction() (micros int64) {
	scale, i := int64(microsPerSecond), 0
	for ; i < len(p.rest) && p.rest[i]-'0' <= 9; i++ {
		scale /= 10
		micros += int64(p.rest[i]-'0') * scale
	}
	if i == 0 {
		p.bad = true
	}
	p.rest = p.rest[i:]
	return micros
}

// zone parses the rest as an offset in seconds east: nothing, Z, UTC, +01, +0100 or +01:00. It
// ignores a Java-style zone name in brackets after the offset.
func (p *timeParser) zone() int {
	if p.take(" ") != 0 && len(p.rest) == 0 {
		p.bad = true
	}
	p.zoned = len(p.rest) > 0
	if name := strings.ToUpper(alias(p.rest)); name == "" || name == "Z" || name == "UTC" || name == "GMT" {
		p.rest = nil
		return 0
	}
	sign := p.take("+-")
	if sign == 0 {
		p.bad = true
	}
	hour, minute := p.number(2, 2), 0
	if p.take(":") != 0 || len(p.rest) > 0 && p.rest[0]-'0' <= 9 {
		minute = p.number(2, 2)
	}
	if hour > 23 || minute > 59 {
		p.bad = true
	}
	if len(p.rest) > 2 && p.rest[0] == '[' && p.rest[len(p.rest)-1] == ']' {
		p.rest = nil
	}
	if sign == '-' {
		return -(hour*3600 + minute*60)
	}
	return hour*3600 + minute*60
}
