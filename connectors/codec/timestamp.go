package codec

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	microsPerSecond = calendar.Second
	microsPerHour   = calendar.Hour
	microsPerDay    = calendar.Day
)

var errTimeRange = errors.New("a time outside of the years 0 to 9999")

// unitShift returns the power of ten from a unit to microseconds.
func unitShift(u columnar.Unit) int {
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

// timeWriter supports the range [minTime, endTime).
var (
	minTime = calendar.DayNumber(0, 1, 1) * microsPerDay
	endTime = calendar.DayNumber(10000, 1, 1) * microsPerDay
)

// timeWriter appends times as RFC 3339 in UTC with as many digits of a second as
// are needed. It remembers the day that it wrote last, since most rows share it.
type timeWriter struct {
	day  int64
	text [11]byte // "2026-01-31T" of day
}

func newTimeWriter() timeWriter { return timeWriter{day: math.MinInt64} }

func (w *timeWriter) append(dst []byte, micros int64) ([]byte, error) {
	if micros < minTime || micros >= endTime {
		return dst, errTimeRange
	}
	day := calendar.FloorDiv(micros, microsPerDay)
	if day != w.day {
		w.remember(day)
	}
	rest := uint64(micros - day*microsPerDay)
	second, fraction := uint32(rest/uint64(microsPerSecond)), rest%uint64(microsPerSecond)
	const colons = ':'<<16 | ':'<<40
	clock := spread(uint64(second/3600*1e6+second/60%60*1e3+second%60)) | asciiZeros | colons // hh0mm0ss
	dst = binary.LittleEndian.AppendUint64(append(dst, w.text[:]...), clock)
	if fraction != 0 {
		dst = appendFraction(dst, fraction, 6)
	}
	return append(dst, 'Z'), nil
}

func (w *timeWriter) remember(day int64) {
	year, month, dom := calendar.Date(day)
	t := append2(w.text[:0], year/100)
	t = append2(t, year%100)
	t = append(t, '-')
	t = append2(t, month)
	t = append(t, '-')
	t = append2(t, dom)
	_ = append(t, 'T') // in place: t is w.text
	w.day = day
}

func append2(dst []byte, n int64) []byte { return append(dst, byte('0'+n/10), byte('0'+n%10)) }
