package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	microsPerSecond = calendar.Second
	microsPerHour   = calendar.Hour
	microsPerDay    = calendar.Day
)

var errTimeRange = errors.New("a time outside of the years 0 to 9999")

// timeWriter supports the range [minTime, endTime).
var (
	minTime = calendar.DayNumber(0, 1, 1) * microsPerDay
	endTime = calendar.DayNumber(10000, 1, 1) * microsPerDay
)

// timeWriter appends times as RFC 3339 in UTC with as many digits of a second as
// are needed. It remembers the day and the second that it wrote last, since most rows share them.
type timeWriter struct {
	day    int64
	second int64    // in microseconds
	text   [19]byte // "2026-01-31T10:00:00" of second
}

func newTimeWriter() timeWriter { return timeWriter{day: math.MinInt64, second: endTime} }

func (w *timeWriter) append(dst []byte, micros int64) ([]byte, error) {
	if micros < minTime || micros >= endTime {
		return dst, errTimeRange
	}
	if micros < w.second || micros >= w.second+microsPerSecond {
		w.remember(micros)
	}
	dst = append(dst, w.text[:]...)
	if micros != w.second {
		dst = appendFraction(dst, uint64(micros-w.second), 6)
	}
	return append(dst, 'Z'), nil
}

func (w *timeWriter) remember(micros int64) {
	day := calendar.FloorDiv(micros, microsPerDay)
	if day != w.day {
		year, month, dom := calendar.Date(day)
		const dashes = ('0'-'-')<<32 | ('0'-'-')<<56
		binary.LittleEndian.PutUint64(w.text[:], spread(uint64(year*1e4+month*10))+asciiZeros-dashes) // yyyy0mm0
		w.day = day
		w.text[8] = byte('0' + dom/10)
		w.text[9] = byte('0' + dom%10)
		w.text[10] = 'T'
	}
	second := uint32((micros - day*microsPerDay) / microsPerSecond)
	const colons = ':'<<16 | ':'<<40
	binary.LittleEndian.PutUint64(w.text[11:], spread(uint64(second/3600*1e6+second/60%60*1e3+second%60))|asciiZeros|colons) // hh0mm0ss
	w.second = day*microsPerDay + int64(second)*microsPerSecond
}

// appendUnixTime appends a time as a number in a unit. It has a fraction only if the time is finer than the unit.
func appendUnixTime(dst []byte, micros int64, unit columnar.Unit) []byte {
	places := fit.UnitShift(unit)
	if places < 0 {
		dst = appendInt(dst, micros)
		if micros != 0 {
			dst = append(dst, "000"...)
		}
		return dst
	}
	one := columnar.PowersOfTen[places]
	if micros%one == 0 {
		return appendInt(dst, micros/one)
	}
	return bytes.TrimRight(appendUnits(dst, micros, uint8(places)), "0")
}
