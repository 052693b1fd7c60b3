package eventtime

import "time"

// Minute is the resolution of a partition's event-time index.
const Minute = int64(time.Minute / time.Microsecond)

// IndexEntry is a row with which the highest event time of a partition has entered another minute.
type IndexEntry struct {
	Offset int64
	Before int64 // the highest event time until then, or MinTime
	Time   int64
}

// IndexUpdate describes the event times of the rows that an epoch has read from a partition.
type IndexUpdate struct {
	Rows    []IndexEntry
	Highest int64
}

// Interval returns the number of the interval that holds t, on a grid that begins in 1970.
func Interval(t, length int64) int64 {
	if t%length < 0 {
		return t/length - 1
	}
	return t / length
}
