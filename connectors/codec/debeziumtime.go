package codec

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// maxDays exceeds the days from 1970 to any date in the years 1 to 9999. As milliseconds, such
// numbers would fall in the first hour of 1970.
const maxDays = 2_932_897

// connectTime reads a date or a time. end is 0 for a value that is neither a number nor text.
func (d *jsonDecoder) connectTime(f *jsonField, v []byte, p int) (end int, err error) {
	n, end := scalar.Scan(v, p)
	var t int64
	d.times.skipped = 0
	if end > 0 && (d.times.layout == nil || f.wire.encoding == wireDays || f.wire.encoding == wireTime) {
		t, err = d.connectTimeNumber(f, n)
	} else {
		var text []byte
		if text, end, err = d.unquoted(f, v, p); err != nil {
			return end, err
		} else if len(text) == 0 {
			return 0, nil
		}
		t, err = d.connectTimeText(f, text)
	}
	if err == nil && f.inKey && d.times.skipped != 0 && !d.isExistingDay(f, n, v[p:end]) {
		err = errSkippedKey
	}
	if err != nil {
		return p, fmt.Errorf("%s is %w", quoted(bytes.Trim(v[p:end], `"`)), err)
	}
	f.col.AppendInt64(t)
	return end, nil
}

// connectDate reads a number of days into a date column. end is 0 for a value that is read as in any JSON.
func connectDate(f *jsonField, v []byte, p int) (end int, err error) {
	n, end := scalar.Scan(v, p)
	if end == 0 || f.wire.encoding == wirePlain {
		return 0, nil
	}
	var date int64
	if f.wire.encoding == wireTime {
		err = scalar.ErrTimeOfDay
	} else if t, ok := infinity(n, &wireType{encoding: f.wire.encoding, mayBeDay: true}); ok {
		date, err = scalar.DateAt(t)
	} else if date, err = n.Scaled(0, false); err == nil {
		date, err = columnar.DateOf(date)
	}
	if err != nil {
		return p, fmt.Errorf("%s is %w", shown(v[p:end]), err)
	}
	f.col.AppendInt64(date)
	return end, nil
}

// errSkippedKey is for a time that, moved past its gap, would be the key of another row.
var errSkippedKey = errors.New("a time that the zone's clocks skip, so it cannot be a key; set format: {debezium: {zone: UTC}}")

// isExistingDay reports whether the value just read is a date of which the clocks skip only the start.
func (d *jsonDecoder) isExistingDay(f *jsonField, n scalar.Number, value []byte) bool {
	isDate := f.wire.encoding == wireDays || f.wire.mayBeDay && value[0] != '"' && n.Plain && n.Mantissa < maxDays ||
		value[0] == '"' && len(value) <= len(`"2006-01-02Z"`)
	return isDate && d.times.skipped < microsPerDay
}

func (d *jsonDecoder) connectTimeText(f *jsonField, text []byte) (int64, error) {
	if t, ok := d.times.byLayout(text); ok {
		return t, nil
	}
	if n, end := scalar.Scan(text, 0); end == len(text) {
		return d.connectTimeNumber(f, n)
	}
	// time.precision.mode=isostring appends a Z to values that have no zone.
	if f.wire.wall && (f.wire.encoding != wireUnknown || len(text) == len("2006-01-02Z")) {
		text = bytes.TrimSuffix(text, []byte("Z"))
	}
	return d.times.text(text)
}

func (d *jsonDecoder) connectTimeNumber(f *jsonField, n scalar.Number) (t int64, err error) {
	w := &f.wire
	if t, ok := infinity(n, w); ok {
		return t, nil
	}
	switch {
	case w.encoding == wireDays, w.mayBeDay && n.Plain && n.Mantissa < maxDays:
		if t, err = n.Scaled(0, false); err == nil && n.Mantissa > 100_000_000 {
			err = scalar.ErrRange
		}
		t *= microsPerDay
	case w.encoding == wireTime:
		t, err = n.Scaled(fit.UnitShift(w.unit), true)
	default:
		t, err = d.times.number(n, f.typ.Unit)
	}
	return d.times.instant(t, w.wall), err
}

// infinity recognizes the numbers that stand for PostgreSQL's infinity and -infinity.
func infinity(n scalar.Number, w *wireType) (t int64, ok bool) {
	m, positive := n.Mantissa, !n.Negative
	near := func(day uint64) bool { return n.Negative && m+1 >= day && m <= day+1 } // by the connector's zone
	switch {
	case !n.Plain:
		return 0, false
	case m/1e6 == 9_223_372_036_825, m/1e6 == 9_223_372_036_832, m/1e3 == 9_223_372_036_825, m/1e3 == 9_223_372_036_832, m >= 1<<63-1 && m <= 1<<63:
		// The constants of PostgreSQL's driver, in microseconds or milliseconds, and the ends of nanoseconds.
	case w.encoding != wireDays && !w.mayBeDay:
		return 0, false
	case near(622_191_234), n.Negative && m == 2_147_472_692: // overflowed, in snapshots and in changes
		positive = true
	case near(625_821_272), n.Negative && m == 2_147_472_691, w.encoding == wireDays && m > 2e9:
	default:
		return 0, false
	}
	if positive {
		return scalar.LatestTime, true
	}
	return scalar.EarliestTime, true
}

// timeUnits are the units of the logical types that are numbers of a time without a zone.
var timeUnits = map[string]columnar.Unit{
	"org.apache.kafka.connect.data.Timestamp": columnar.Millisecond,
	"io.debezium.time.Timestamp":              columnar.Millisecond,
	"io.debezium.time.MicroTimestamp":         columnar.Microsecond,
	"io.debezium.time.NanoTimestamp":          columnar.Nanosecond,
}
