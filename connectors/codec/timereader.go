package codec

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// timeFormatField is the option of all formats that read times from text.
var timeFormatField = spec.Field{Name: "time_format", Type: spec.String, Example: "02/01/2006 15:04",
	Doc: "the time format, if it is not one of the [defaults](#json): a [layout](expressions.md#time-layouts) " +
		"such as `%d/%m/%Y %H:%M` or `02/01/2006 15:04`. `epoch` reads every number as Unix time"}

// zoneField accompanies timeFormatField.
var zoneField = spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
	Doc: "the time zone of times without one; defaults to the pipeline's"}

// epochs is the time_format that reads every number as Unix time.
const epochs = "epoch"

// timeReader parses times from text and numbers for all formats. The zero value uses the defaults.
type timeReader struct {
	layout  *scalar.Layout // tried first, unless it is nil
	local   bool           // the layout has no offset
	epochs  bool           // every number is Unix time
	connect bool           // the numbers are Debezium's, so none is a yyyymmdd date
	zoned   bool           // the clock is not UTC's
	clock   calendar.Clock // the zone of times without an offset
	skipped int64          // how far instant last moved a time of Debezium's out of a gap in the zone
	warning string         // about the numbers read so far
}

func newTimeReader(cfg spec.Config) (timeReader, error) {
	v := cfg.Values[timeFormatField.Name]
	zone := cfg.Values[zoneField.Name].Zone
	r := timeReader{epochs: v.Text == epochs, zoned: zone != nil && zone != time.UTC, clock: calendar.NewClock(zone)}
	if v.Text == "" || r.epochs {
		return r, nil
	}
	layout, hint, err := scalar.NewLayout(v.Text)
	if err == nil {
		hint, err = layout.CheckHours()
	}
	if err != nil {
		e := spec.Errorf(v.Pos, "type-mismatch", "time_format %q %v", v.Text, err)
		e.Hint = hint
		return timeReader{}, e
	}
	if !layout.HasYear() || layout.HasZoneName() || layout.HasWeek() {
		e := spec.Errorf(v.Pos, "type-mismatch", "time_format %q must be a layout with a year, and no zone name or week", v.Text)
		e.Hint = `write for instance "%d/%m/%Y %H:%M", or the same as "02/01/2006 15:04"`
		return timeReader{}, e
	}
	r.layout, r.local = &layout, !layout.HasOffset()
	return r, nil
}

var errNoDate = errors.New("neither a date nor likely a number since 1970; set time_format: epoch if it is one")

// read reads a time in microseconds: by the layout, as a number in the unit, or as
// text.
func (r *timeReader) read(text []byte, unit columnar.Unit) (int64, error) {
	if t, ok := r.byLayout(text); ok {
		return t, nil
	}
	if d, end := scalar.Scan(text, 0); end == len(text) && end > 0 {
		return r.number(d, unit)
	}
	return r.text(text)
}

// text reads a time in one of the default notations.
func (r *timeReader) text(text []byte) (int64, error) {
	t, local, err := scalar.Time(text)
	switch err {
	case nil:
		return r.instant(t, local), nil
	case scalar.ErrDayFirst:
		return 0, fmt.Errorf(`%w Set time_format: "02/01/2006" or "01/02/2006", or read text and use parse_time`, err)
	}
	return 0, fmt.Errorf("%w; describe other notations by time_format", err)
}

func (r *timeReader) byLayout(text []byte) (micros int64, ok bool) {
	if r.layout == nil {
		return 0, false
	}
	t, err := r.layout.Parse(string(text))
	return r.instant(t.UnixMicro(), r.local), err == nil
}

// instant converts t from wall-clock time in the reader's zone if local is set.
func (r *timeReader) instant(t int64, local bool) int64 {
	if !local {
		return t
	}
	at := r.clock.Instant(t)
	if r.connect {
		r.skipped = r.clock.Read(at) - t
	}
	return at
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
func (r *timeReader) number(d scalar.Number, unit columnar.Unit) (int64, error) {
	micros, err := d.Scaled(unitShift(unit), true)
	if r.warning == "" && !r.epochs && !r.connect && err == nil {
		if date, ok := likeMinute(d); ok {
			r.warning = fmt.Sprintf(`numbers in a column of %s are times of %d, but of %d as yyyymmddhhmm; if so, set time_format: "200601021504"`,
				unitType(unit), yearOf(micros), yearOf(date))
		}
	}
	if r.epochs || err == nil && micros >= plausibleFrom && micros < plausibleEnd {
		return micros, err
	}
	if !r.connect && d.LikeDate() {
		if t, ok := scalar.Date(d.Mantissa); ok {
			return r.instant(t, true), nil
		}
		return 0, errNoDate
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
		advice := "set time_format: epoch"
		if r.connect {
			advice += ", and list the table's dates in dates,"
		}
		return 0, fmt.Errorf("a time of January 1970 as %s, but of %d as %s: declare the column %[3]s, or %s if 1970 is right", declared, year, likely, advice)
	default:
		return 0, fmt.Errorf("out of range as %s, but in %d as %s: declare the column %[3]s", declared, year, likely)
	}
}

// likeSheetDay reports whether d looks like a spreadsheet date (days since 1899-12-30) in 2000 to
// 2049. Round numbers are more likely test data.
func likeSheetDay(d scalar.Number) bool {
	days, err := d.Scaled(0, true)
	return err == nil && days >= 36_526 && days < 54_789 && days%100 != 0
}

// likelyUnit returns the unit in which d falls in 2001 to 2037, and the year, or year 0. At most
// one unit qualifies.
func likelyUnit(d scalar.Number) (columnar.Unit, int) {
	for _, unit := range []columnar.Unit{columnar.Second, columnar.Millisecond, columnar.Microsecond, columnar.Nanosecond} {
		if micros, err := d.Scaled(unitShift(unit), true); err == nil && micros >= 1e9*microsPerSecond && micros < 1<<31*microsPerSecond {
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

// Numbers such as 202603041015 are either yyyymmddhhmm (1900 to 2099) or milliseconds in 1976.
const (
	minuteFrom = 1900_01_01_00_00
	minuteEnd  = 2099_12_31_23_59 + 1
)

// likeMinute parses d as yyyymmddhhmm if possible.
func likeMinute(d scalar.Number) (micros int64, ok bool) {
	if !d.Plain || d.Negative || d.Mantissa < minuteFrom || d.Mantissa >= minuteEnd {
		return 0, false
	}
	return scalar.Date(d.Mantissa * 100)
}
