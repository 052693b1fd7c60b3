package logview

import (
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/duration"
)

// A number is Unix seconds from 1973 to 2286, and beyond that milliseconds up to the year 9999. A smaller one is a year or a date.
const leastSeconds, leastMs, mostMs = 1e8, 1e10, 253402300799999

// ParseTime parses a time that a person has typed or pasted:
//
//	2026-01-31T12:00:00Z           RFC 3339, also with a space for the T
//	2026-01-31 12:00:00.250 UTC    as the console prints it; the seconds or the whole time of day can be left out
//	2026-01-31 12:00               the same in zone; refused if zone is nil
//	1769860800, @1769860800000     Unix seconds or milliseconds
//	-1h30m                         a duration before now
func ParseTime(s string, now time.Time, zone *time.Location) (time.Time, bool) {
	if ago, relative := strings.CutPrefix(s, "-"); relative {
		d, err := duration.Parse(ago)
		return now.Add(-d), err == nil
	}
	if n, err := strconv.ParseInt(strings.TrimPrefix(s, "@"), 10, 64); err == nil {
		if n >= leastSeconds && n < leastMs {
			n *= 1000
		}
		return time.UnixMilli(n), n == 0 || n >= leastMs && n <= mostMs
	}
	s, utc := strings.CutSuffix(s, " UTC")
	if utc {
		zone = time.UTC
	}
	s = strings.Replace(s, " ", "T", 1)
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if local, err := time.Parse(layout, s); err == nil && zone != nil {
			clock := calendar.NewClock(zone)
			return time.UnixMicro(clock.Instant(local.UnixMicro())), true
		}
	}
	t, err := time.Parse(time.RFC3339, s)
	return t, err == nil
}
