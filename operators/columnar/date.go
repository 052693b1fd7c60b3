package columnar

import (
	"errors"
	"time"
)

// MillisPerDay is the distance between two dates. A Date column is Arrow's Date64: whole days since
// 1970-01-01, counted in milliseconds. Unlike Date32, that shares all code for columns of int64.
const MillisPerDay int64 = 86_400_000

// Dates have the years 1 to 9999, as in SQL, so every format can write them.
const firstDay, lastDay = -719_162, 2_932_896

// ErrDateRange is the error for a day that no Date column holds.
var ErrDateRange = errors.New("not a date in the years 1 to 9999")

// DateOf returns the value of a Date column for a day counted from 1970-01-01, or ErrDateRange.
func DateOf(days int64) (int64, error) {
	if days < firstDay || days > lastDay {
		return 0, ErrDateRange
	}
	return days * MillisPerDay, nil
}

// AppendDate appends the value of a Date column as 2026-01-31.
func AppendDate(dst []byte, date int64) []byte {
	var text [40]byte // package time is several times faster with this layout than with DateOnly
	midnight := time.UnixMilli(date).UTC().AppendFormat(text[:0], time.RFC3339)
	return append(dst, midnight[:len(midnight)-len("T00:00:00Z")]...)
}
