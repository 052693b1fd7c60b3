package fit

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Epoch is the time_format that reads every number as Unix time.
const Epoch = "epoch"

// TimeFormat is the option time_format of the formats that have no layouts for times.
var TimeFormat = spec.Field{Name: "time_format", Type: spec.Enum, Values: []string{Epoch},
	Doc: "`epoch` makes a source read every plain number in a `timestamp` column as Unix time, even if its unit [looks wrong](#json), and one in a `date` column as days since 1970"}

// Numbers that fall in the years 1971 to 2099 are accepted without further checks.
var (
	PlausibleFrom = calendar.DayNumber(1971, 1, 1) * calendar.Day
	PlausibleEnd  = calendar.DayNumber(2100, 1, 1) * calendar.Day
)

var errNoDate = errors.New("neither a date nor likely a number since 1970; set time_format: epoch if it is one")

// Epochs reads plain numbers as times, by the same rules in every format. Such a number does not state its
// unit, so one that is a recent time only in another unit than the declared one is an error.
type Epochs struct {
	Trusted  bool   // every number is Unix time
	Debezium bool   // the numbers are Debezium's, so none is a yyyymmdd date
	Warning  string // about the numbers read so far
}

// Read returns a time in microseconds. It is local if the number spells a date, such as 20260304.
func (e *Epochs) Read(d scalar.Number, unit columnar.Unit) (micros int64, local bool, err error) {
	micros, err = d.Scaled(UnitShift(unit), true)
	if e.Warning == "" && !e.Trusted && !e.Debezium && err == nil {
		if date, ok := likeMinute(d); ok {
			e.Warning = fmt.Sprintf(`numbers in a column of %s are times of %d, but of %d as yyyymmddhhmm; if so, %s`, unitType(unit), yearOf(micros), yearOf(date), minuteAdvice)
		}
	}
	if e.Trusted || err == nil && micros >= PlausibleFrom && micros < PlausibleEnd {
		return micros, false, err
	}
	if !e.Debezium && d.LikeDate() {
		if t, ok := scalar.Date(d.Mantissa); ok {
			return t, true, nil
		}
		return 0, false, errNoDate
	}
	if e.Warning == "" && likeSheetDay(d) {
		e.Warning = fmt.Sprintf("numbers in a column of %s are times of 1970; if a spreadsheet wrote its dates as numbers of days, give those cells a date format", unitType(unit))
	}
	right, year := likelyUnit(d)
	declared, likely := unitType(unit), unitType(right)
	switch {
	case year == 0 || right == unit:
		return micros, false, err
	case err == nil && micros < calendar.Hour: // could be test data counting up from 0
		e.Warning = fmt.Sprintf("numbers in a column of %s are times of 1970, but of %d as %s", declared, year, likely)
		return micros, false, nil
	case err == nil && micros < PlausibleFrom:
		advice := "set time_format: epoch"
		if e.Debezium {
			advice += ", and list the table's dates in dates,"
		}
		return 0, false, fmt.Errorf("a time of January 1970 as %s, but of %d as %s: declare the column %[3]s, or %s if 1970 is right", declared, year, likely, advice)
	default:
		return 0, false, fmt.Errorf("out of range as %s, but in %d as %s: declare the column %[3]s", declared, year, likely)
	}
}

const minuteAdvice = `set time_format: "200601021504" in json and csv, and otherwise declare it int64 and give its string to parse_time`

// epoch appends a plain integer to a column of times.
func (f *Fitter) epoch(col *columnar.Buffer, n int64) error {
	d := scalar.Number{Mantissa: uint64(max(n, -n)), Negative: n < 0, Plain: true}
	micros, local, err := f.Epochs.Read(d, col.Type.Unit)
	if err != nil {
		return fmt.Errorf("%d is %w", n, err)
	}
	return f.Time(col, micros, columnar.Microsecond, local)
}

// UnitShift returns the power of ten from a unit to microseconds.
func UnitShift(u columnar.Unit) int {
	switch u {
	case columnar.Second:
		return 6
	case columnar.Microsecond:
		return 0
	case columnar.Nanosecond:
		return -3
	}
	return 3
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
		if micros, err := d.Scaled(UnitShift(unit), true); err == nil && micros >= 1e9*calendar.Second && micros < 1<<31*calendar.Second {
			return unit, yearOf(micros)
		}
	}
	return columnar.Second, 0
}

func yearOf(micros int64) int {
	year, _, _ := calendar.Date(calendar.FloorDiv(micros, calendar.Day))
	return int(year)
}

func unitType(unit columnar.Unit) columnar.Type {
	return columnar.Type{Kind: columnar.Timestamp, Unit: unit}
}

// Numbers such as 202603041015 are either yyyymmddhhmm (1900 to 2099) or milliseconds in 1976.
const (
	minuteFrom = 1900_01_01_00_00
	MinuteEnd  = 2099_12_31_23_59 + 1
)

// likeMinute parses d as yyyymmddhhmm if possible.
func likeMinute(d scalar.Number) (micros int64, ok bool) {
	if !d.Plain || d.Negative || d.Mantissa < minuteFrom || d.Mantissa >= MinuteEnd {
		return 0, false
	}
	return scalar.Date(d.Mantissa * 100)
}
