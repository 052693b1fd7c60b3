package codec

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// timeFormatField is the option of all formats that read times from text.
var timeFormatField = spec.Field{Name: "time_format", Type: spec.String, Example: "02/01/2006 15:04",
	Doc: "the time format, if it is not one of the [defaults](#json): a [layout](expressions.md#time-layouts) " +
		"such as `%d/%m/%Y %H:%M` or `02/01/2006 15:04`. `epoch` reads every number as Unix time, or in a `date` column as days since 1970. A JSON sink takes only `epoch`"}

// zoneField accompanies timeFormatField.
var zoneField = spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
	Doc: "the time zone of times without one; defaults to the pipeline's"}

// timeReader parses times from text and numbers for all formats. The zero value uses the defaults.
type timeReader struct {
	layout  *scalar.Layout // tried first, unless it is nil
	local   bool           // the layout has no offset
	numbers fit.Epochs
	zoned   bool           // the clock is not UTC's
	clock   calendar.Clock // the zone of times without an offset
	skipped int64          // how far instant last moved a time of Debezium's out of a gap in the zone
}

func newTimeReader(cfg spec.Config) (timeReader, error) {
	v := cfg.Values[timeFormatField.Name]
	zone := cfg.Values[zoneField.Name].Zone
	r := timeReader{numbers: fit.Epochs{Trusted: v.Text == fit.Epoch}, zoned: zone != nil && zone != time.UTC, clock: calendar.NewClock(zone)}
	if v.Text == "" || r.numbers.Trusted {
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

// value reads the value of a column of times or dates.
func (r *timeReader) value(text []byte, t *columnar.Type) (int64, error) {
	if t.Kind == columnar.Date {
		return r.date(text)
	}
	return r.read(text, t.Unit)
}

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
	if err != nil {
		return 0, withFormatAdvice(err)
	}
	return r.instant(t, local), nil
}

// date reads the value of a date column: by the layout, as a number, or as text.
func (r *timeReader) date(text []byte) (int64, error) {
	if r.layout != nil {
		if wall, err := r.layout.ParseWall(alias(text)); err == nil {
			return scalar.DateAtMidnight(wall)
		}
	}
	if d, end := scalar.Scan(text, 0); end == len(text) && end > 0 {
		if n, err := d.Scaled(0, false); err == nil {
			return r.numbers.Date(n)
		}
	}
	date, err := scalar.ParseDate(text)
	return date, withFormatAdvice(err)
}

// withFormatAdvice names time_format in the errors that it can mend.
func withFormatAdvice(err error) error {
	switch err {
	case scalar.ErrDayFirst:
		return fmt.Errorf(`%w Set time_format: "02/01/2006" or "01/02/2006", or read text and use parse_time`, err)
	case scalar.ErrNotTime, scalar.ErrNotDate:
		return fmt.Errorf("%w; describe other notations by time_format", err)
	}
	return err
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
	if r.numbers.Debezium {
		r.skipped = r.clock.Read(at) - t
	}
	return at
}

// plausibleRange is the range of numbers that need no check in one unit, with the unit's factor to microseconds.
type plausibleRange struct{ scale, from, end int64 }

// plausible is indexed by unit. Nanoseconds have no integer factor and so no range. Milliseconds
// start above the numbers that could be yyyymmddhhmm dates.
var plausible = [...]plausibleRange{
	columnar.Second:      {1_000_000, fit.PlausibleFrom / 1_000_000, fit.PlausibleEnd / 1_000_000},
	columnar.Millisecond: {1000, fit.MinuteEnd, fit.PlausibleEnd / 1000},
	columnar.Microsecond: {1, fit.PlausibleFrom, fit.PlausibleEnd},
	columnar.Nanosecond:  {},
}

// number reads a time that is a number.
func (r *timeReader) number(d scalar.Number, unit columnar.Unit) (int64, error) {
	micros, local, err := r.numbers.Read(d, unit)
	return r.instant(micros, local), err
}
