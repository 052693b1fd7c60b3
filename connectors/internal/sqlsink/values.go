package sqlsink

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// The reasons to reject a null. A delete with ErrNullKey is dropped, since the table cannot have its row.
var (
	ErrNullKey = errors.New("the key cannot be null in this table; `millrace lint --connect` says how to allow that")
	ErrNull    = errors.New("the column is NOT NULL")
)

var (
	firstTime = calendar.DayNumber(1, 1, 1) * calendar.Day
	endTime   = calendar.DayNumber(10000, 1, 1) * calendar.Day

	errTimeRange = errors.New("the time is outside of the years 1 to 9999")
)

// Renderer appends the text of a value that is not null. It fails where the server would round or cut
// the value; what the server rejects, such as a number that is too large, is left to it.
type Renderer func(dst []byte, row int) ([]byte, error)

// ExactNumbers renders numbers without an exponent, for a column that keeps some decimal places.
func ExactNumbers(v *flat.Values, places int) Renderer {
	if v.Type.Kind != columnar.Float64 && int(v.Type.Scale) <= places {
		return func(dst []byte, row int) ([]byte, error) {
			return columnar.AppendDecimal(dst, v.Ints[row], v.Type.Scale), nil
		}
	}
	return func(dst []byte, row int) ([]byte, error) {
		text := v.AppendNumber(dst, row)
		return text, CheckPlaces(text[len(dst):], places)
	}
}

// CheckPlaces fails unless all digits of a number are zero beyond some decimal places, which may be negative.
func CheckPlaces(number []byte, places int) error {
	digits, exponent := bytes.TrimSpace(number), 0
	if e := bytes.IndexAny(digits, "eE"); e >= 0 {
		exponent, _ = strconv.Atoi(string(digits[e+1:])) // the server rejects what is no number
		digits, exponent = digits[:e], min(max(exponent, math.MinInt32), math.MaxInt32)
	}
	point := bytes.IndexByte(digits, '.')
	if point < 0 {
		point = len(digits)
	}
	last := bytes.LastIndexAny(digits, "123456789")
	used := last - point
	if last < point {
		used++
	}
	if last >= 0 && used-exponent > places {
		return fmt.Errorf("%s would be rounded", number)
	}
	return nil
}

// Times renders timestamps as the clocks of a zone show them, as in 2026-01-31T12:00:00.5 and then a suffix.
// The column keeps multiples of unit microseconds.
func Times(v *flat.Values, zone *time.Location, unit int64, suffix string) Renderer {
	clock := calendar.NewClock(zone)
	return func(dst []byte, row int) ([]byte, error) {
		wall := clock.Read(min(max(v.Ints[row], firstTime-calendar.Day), endTime+calendar.Day))
		if wall < firstTime || wall >= endTime {
			return dst, errTimeRange
		}
		text := time.UnixMicro(wall).UTC().AppendFormat(dst, time.RFC3339Nano)
		text = append(text[:len(text)-1], suffix...)
		if wall%unit != 0 {
			return dst, fmt.Errorf("%s would be rounded", text[len(dst):])
		}
		return text, nil
	}
}

// WithoutRepeatedTimes returns a Renderer for a key without a zone. When the clocks are set back, two times have
// one text. It stands for the first, so the second fails, with the remedy for a step of that many seconds.
func WithoutRepeatedTimes(render Renderer, v *flat.Values, zone *time.Location, remedy func(seconds int64) string) Renderer {
	clock := calendar.NewClock(zone)
	return func(dst []byte, row int) ([]byte, error) {
		text, err := render(dst, row)
		if err != nil {
			return dst, err
		}
		if later := v.Ints[row] - clock.Instant(clock.Read(v.Ints[row])); later != 0 {
			return dst, fmt.Errorf("the clocks of the zone show %s twice, so two keys would be one; %s", text[len(dst):], remedy(later/calendar.Second))
		}
		return text, nil
	}
}
