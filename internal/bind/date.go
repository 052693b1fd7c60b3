package bind

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// Date is a day without a zone, counted from 1970-01-01.
type Date int64

// DateOf returns the day of t in t's location.
func DateOf(t time.Time) Date {
	year, month, day := t.Date()
	return Date(time.Date(year, month, day, 0, 0, 0, 0, time.UTC).UnixMilli() / columnar.MillisPerDay)
}

// In returns the time at which the day begins in a zone.
func (d Date) In(zone *time.Location) time.Time {
	t := time.Date(1970, time.January, 1+int(d), 0, 0, 0, 0, zone)
	if DateOf(t) < d { // the clocks skip midnight
		_, t = t.ZoneBounds()
	}
	return t
}

// String returns the date as 2026-01-31.
func (d Date) String() string {
	return string(columnar.AppendDate(nil, int64(d)*columnar.MillisPerDay))
}

// MarshalText writes what String returns.
func (d Date) MarshalText() ([]byte, error) {
	date, err := d.inColumn()
	if err != nil {
		return nil, err
	}
	return columnar.AppendDate(nil, date), nil
}

// UnmarshalText reads what String returns.
func (d *Date) UnmarshalText(text []byte) error {
	t, err := time.Parse(time.DateOnly, string(text))
	if err == nil {
		*d = DateOf(t)
	}
	return err
}

// inColumn returns d as a column holds it.
func (d Date) inColumn() (int64, error) {
	date, err := columnar.DateOf(int64(d))
	if err != nil {
		return 0, fmt.Errorf("day %d since 1970 is %w", int64(d), err)
	}
	return date, nil
}
