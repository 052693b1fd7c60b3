package verb

import (
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// LatenessField is shared by operators that process rows in event-time order.
var LatenessField = spec.Field{Name: "lateness", Type: spec.Duration, Default: "0s", Min: "0s", Example: "10s",
	Doc: "how far behind the watermark a row may arrive, in event time; buffered rows wait this much longer"}

// Micros returns a duration in microseconds.
func Micros(v spec.Value) (int64, error) {
	if v.Duration < 0 || v.Duration%time.Microsecond != 0 {
		return 0, spec.Errorf(v.Pos, "range", "%s is not a whole, non-negative number of microseconds", v.Duration)
	}
	return v.Duration.Microseconds(), nil
}

// Duration converts microseconds to a duration.
func Duration(t int64) time.Duration { return time.Duration(t) * time.Microsecond }

// PointTiming returns the Timing of an operator that works on points in time instead of
// windows. Its results can trail the watermark by lateness + behind.
func PointTiming(lateness, behind int64) *operators.Timing {
	return &operators.Timing{FirstEnd: func(t int64) int64 { return t + 1 }, Lateness: lateness, Hold: lateness + behind}
}

// PastText describes for explain how far the watermark must pass rows before they are evicted.
func PastText(t int64) string {
	if t == 0 {
		return "past them"
	}
	return spec.DurationText(Duration(t)) + " past them"
}

// Cutoff returns the event time before which no more rows are accepted.
func Cutoff(watermark, lateness int64) int64 {
	switch {
	case watermark == columnar.MaxTime:
		return watermark
	case watermark < columnar.MinTime+lateness:
		return columnar.MinTime
	}
	return watermark - lateness
}

// DueAt is the inverse of Cutoff: it returns the watermark whose cutoff is t. MaxTime stays.
func DueAt(t, lateness int64) int64 {
	if t >= columnar.MaxTime-max(lateness, 0) {
		return columnar.MaxTime
	}
	return t + lateness
}
