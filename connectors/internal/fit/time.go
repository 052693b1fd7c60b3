package fit

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// microsPer holds the length of each unit except the nanosecond.
var microsPer = [...]int64{columnar.Second: 1e6, columnar.Millisecond: 1e3, columnar.Microsecond: 1}

// maxMicros is about the year 148 000. It keeps times clear of the ends of int64, which have meanings.
const maxMicros = 1 << 62

// Time appends n units since 1970 to a column of times, as wall time in the zone if local is set. A column
// of another type gets n as Int appends it.
func (f *Fitter) Time(col *columnar.Buffer, n int64, unit columnar.Unit, local bool) error {
	if col.Type.Kind != columnar.Timestamp {
		return f.Int(col, n)
	}
	micros, err := Micros(n, unit)
	if err != nil {
		return err
	}
	if local {
		micros = f.clock.Instant(micros)
	}
	col.AppendInt64(micros)
	return nil
}

// Date appends a day, counted from 1970, to a column of dates. For others it is Time for the midnight that begins the day.
func (f *Fitter) Date(col *columnar.Buffer, days int64) error {
	if col.Type.Kind == columnar.Date {
		return appendDate(col, days, columnar.DateOf)
	}
	if col.Type.Kind != columnar.Timestamp {
		return f.Int(col, days)
	}
	if days < -maxMicros/calendar.Day || days > maxMicros/calendar.Day {
		return fmt.Errorf("%d days since 1970 are out of range for a timestamp", days)
	}
	return f.Time(col, days*calendar.Day, columnar.Microsecond, true)
}

// Micros converts a time to microseconds. Nanoseconds are cut.
func Micros(n int64, unit columnar.Unit) (int64, error) {
	if unit == columnar.Nanosecond {
		return calendar.FloorDiv(n, 1000), nil
	}
	if x := float64(n) * float64(microsPer[unit]); x < -maxMicros || x > maxMicros {
		return 0, fmt.Errorf("%d %s since 1970 are out of range for a timestamp", n, unit)
	}
	return n * microsPer[unit], nil
}

// InUnit converts a time in microseconds to a unit that holds it exactly.
func InUnit(micros int64, unit columnar.Unit) (int64, error) {
	switch {
	case unit != columnar.Nanosecond && micros%microsPer[unit] == 0:
		return micros / microsPer[unit], nil
	case unit == columnar.Nanosecond && micros >= math.MinInt64/1000 && micros <= math.MaxInt64/1000:
		return micros * 1000, nil
	}
	return 0, fmt.Errorf("a number of %s cannot hold %s exactly", unit, time.UnixMicro(micros).UTC().Format(time.RFC3339Nano))
}

var errYear = errors.New("a time outside of the years 0 to 9999")

// AppendTime appends a time as RFC 3339 in UTC, without quotes.
func AppendTime(dst []byte, micros int64) ([]byte, error) {
	t := time.UnixMicro(micros).UTC()
	if year := t.Year(); year < 0 || year > 9999 {
		return dst, errYear
	}
	return t.AppendFormat(dst, time.RFC3339Nano), nil
}
