package expr

import "github.com/millrace/millrace/internal/text/calendar"

const (
	usPerSecond = calendar.Second
	usPerDay    = calendar.Day
)

// Date and time fields of a local wall-clock time.

func yearOf(t int64) (int64, error) {
	y, _, _ := calendar.Date(calendar.FloorDiv(t, usPerDay))
	return y, nil
}

func monthOf(t int64) (int64, error) {
	_, m, _ := calendar.Date(calendar.FloorDiv(t, usPerDay))
	return m, nil
}

func dayOf(t int64) (int64, error) {
	_, _, d := calendar.Date(calendar.FloorDiv(t, usPerDay))
	return d, nil
}

func hourOf(t int64) (int64, error) {
	return calendar.FloorMod(t, usPerDay) / (3600 * usPerSecond), nil
}
func minuteOf(t int64) (int64, error) {
	return calendar.FloorMod(t, 3600*usPerSecond) / (60 * usPerSecond), nil
}
func secondOf(t int64) (int64, error) { return calendar.FloorMod(t, 60*usPerSecond) / usPerSecond, nil }

// weekdayOf counts from Sunday, 0. 1970-01-01 was a Thursday.
func weekdayOf(t int64) (int64, error) {
	return calendar.FloorMod(calendar.FloorDiv(t, usPerDay)+4, 7), nil
}

// isoThursday returns the Thursday of t's week, in days since 1970. A week belongs to the year of that day.
func isoThursday(t int64) int64 { return calendar.FloorDiv(calendar.FloorDiv(t, usPerDay)+3, 7) * 7 }

func isoYearOf(t int64) (int64, error) {
	y, _, _ := calendar.Date(isoThursday(t))
	return y, nil
}

func isoWeekOf(t int64) (int64, error) {
	y, _ := isoYearOf(t)
	return (isoThursday(t)-calendar.DayNumber(y, 1, 1))/7 + 1, nil
}

var errMonths = failedIn("add_months", "outside the years 0 to 9999")

func addMonths(t, n int64) (int64, error) {
	const end = 10000 * 12
	y, m, d := calendar.Date(calendar.FloorDiv(t, usPerDay))
	from := 12*y + m - 1
	if from < 0 || from >= end || n < -from || n >= end-from {
		return 0, errMonths
	}
	first := func(month int64) int64 { return calendar.DayNumber(month/12, month%12+1, 1) }
	return min(first(from+n)+d-1, first(from+n+1)-1)*usPerDay + calendar.FloorMod(t, usPerDay), nil
}

// truncateTo returns the start of the interval of length d, counted from the epoch, that
// holds t. At the very beginning of time, where that start is not representable, it is t.
func truncateTo(t, d int64) int64 {
	if r := t - calendar.FloorMod(t, d); r <= t {
		return r
	}
	return t
}
