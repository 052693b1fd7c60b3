package expr

import "github.com/millrace/millrace/internal/calendar"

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

// truncateTo returns the start of the interval of length d, counted from the epoch, that
// holds t. At the very beginning of time, where that start is not representable, it is t.
func truncateTo(t, d int64) int64 {
	if r := t - calendar.FloorMod(t, d); r <= t {
		return r
	}
	return t
}
