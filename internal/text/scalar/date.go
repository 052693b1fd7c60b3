package scalar

import (
	"errors"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Errors for text that is no date.
var (
	ErrNotDate   = errors.New("not a date such as 2026-01-31")
	ErrTimeOfDay = errors.New("not a date, since it has a time of day; read it as a timestamp, and convert that with date(...)")
)

// ParseDate reads a date with the year first, as the value of a date column. Many programs write a date as
// its midnight, so that is accepted, whatever its offset.
func ParseDate(text []byte) (int64, error) {
	text = Trim(text)
	p := timeParser{rest: text}
	wall := p.date()
	if len(p.rest) == 1 {
		p.take("Zz")
	} else if len(p.rest) > 0 {
		wall += p.clock()
	}
	switch {
	case !p.bad && len(p.rest) == 0:
		return DateAtMidnight(wall + int64(p.east)*calendar.Second)
	case string(text) == "infinity":
		return DateAt(LatestTime)
	case string(text) == "-infinity":
		return DateAt(EarliestTime)
	case dayFirst(text):
		return 0, ErrDayFirst
	}
	return 0, ErrNotDate
}

// DateAt returns the date of a wall time, as the value of a date column.
func DateAt(wall int64) (int64, error) { return columnar.DateOf(calendar.FloorDiv(wall, calendar.Day)) }

// DateAtMidnight is like DateAt, but drops no time of day.
func DateAtMidnight(wall int64) (int64, error) {
	if wall%calendar.Day != 0 {
		return 0, ErrTimeOfDay
	}
	return DateAt(wall)
}

// Midnight returns the wall time at which a date begins.
func Midnight(date int64) int64 { return date * (calendar.Day / columnar.MillisPerDay) }

// MakeDate returns the value of a date column, or false if there is no such day.
func MakeDate(year, month, day int64) (date int64, ok bool) {
	if year < 1 || year > 9999 || month < 1 || month > 12 || day < 1 || day > int64(daysIn(int(year), int(month))) {
		return 0, false
	}
	return calendar.DayNumber(year, month, day) * columnar.MillisPerDay, true
}
