package eventtime

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// Sub returns t-d, saturating at MinTime. MaxTime is preserved.
func Sub(t, d int64) int64 {
	if t == columnar.MaxTime {
		return t
	}
	if r := t - d; r <= t {
		return r
	}
	return columnar.MinTime
}

// Add returns t+d, saturating at MaxTime.
func Add(t, d int64) int64 {
	if r := t + d; r >= t {
		return r
	}
	return columnar.MaxTime
}

// Time converts an event time. It returns zero outside the years that RFC 3339 can write,
// where MinTime, MaxTime and operator.SinceEver are.
func Time(micros int64) time.Time {
	const year1, year10000 = -62135596800e6, 253402300800e6
	if micros < year1 || micros >= year10000 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}
