package sql

import (
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/spec"
)

const (
	day     = 24 * time.Hour
	longest = 100 * 365 * day // two such durations do not overflow
)

func (e *emitter) interval(x *expr) translate.Interval {
	return must(e.constants.Interval(constant(x, "a length")))
}

// elapsed returns about how long an interval is, at most longest, and by how much the calendar can change that.
func (e *emitter) elapsed(i translate.Interval) (length, margin time.Duration) {
	const days = int64(longest / day)
	if max(i.Months, -i.Months) > days/30 || max(i.Days, -i.Days) > days/2 || max(i.Micros, -i.Micros) > longest.Microseconds() {
		return longest, 0
	}
	length = time.Duration(30*i.Months+i.Days)*day + time.Duration(i.Micros)*time.Microsecond
	margin = (time.Duration(i.Months) * 3 * day).Abs()
	if zone := e.options.Zone; (i.Days != 0 || i.Months != 0) && zone != nil && zone.String() != "UTC" {
		margin += 2 * time.Hour // the largest step of daylight saving time
	}
	return length, margin
}

// period returns an interval as a setting: in months, in days, or as elapsed time.
func (e *emitter) period(x *expr) translate.Text {
	i := e.interval(x)
	length, margin := e.elapsed(i)
	switch {
	case length < 0 || length >= longest:
		refuse(invalid(x.Span, "the length %s is out of range", e.constants.Quote(x.Span)).WithHint("write one from 0 to 50 years"))
	case i.Months != 0 && i.Days == 0 && i.Micros == 0:
		return derived(strconv.FormatInt(i.Months, 10)+"mo", x)
	case i.Months == 0 && i.Days != 0 && i.Micros == 0:
		return derived(strconv.FormatInt(i.Days, 10)+"d", x)
	case margin != 0:
		unsupported(x.Span, "a length that mixes months, days and hours", "write it in one unit")
	}
	return derived(spec.DurationText(length), x)
}

// gridPeriod is period for the length of windows. Weeks begin on Monday, as in date_trunc.
func (e *emitter) gridPeriod(x *expr) translate.Text {
	period := e.period(x)
	if i := e.interval(x); i.Days > 0 && i.Days%7 == 0 && i.Micros == 0 {
		return derived(strconv.FormatInt(i.Days/7, 10)+"w", x)
	}
	return period
}
