// Package calendar computes days, weeks, months and years in a time zone. Instants are
// microseconds since 1970-01-01T00:00:00Z. Wall time is written the same way: as the instant
// at which a clock in UTC reads the same.
//
// The data of time zones is part of the program, so a pipeline gives the same results on
// every machine, unless ZonesVariable names other data.
package calendar

// Lengths in microseconds.
const (
	Second = int64(1e6)
	Hour   = 3600 * Second
	Day    = 24 * Hour
)

// FloorDiv rounds towards minus infinity; d is positive.
func FloorDiv(a, d int64) int64 {
	q := a / d
	if a%d < 0 {
		q--
	}
	return q
}

// FloorMod returns a - FloorDiv(a, d)*d, in [0, d).
func FloorMod(a, d int64) int64 {
	if r := a % d; r < 0 {
		return r + d
	} else {
		return r
	}
}

// The calendar is counted in eras of 400 years that begin in March, so that the leap day
// is the last of its year. The algorithms are Howard Hinnant's "civil_from_days" and
// "days_from_civil".
const (
	eraDays  = 146097
	eraStart = 719468 // days from 0000-03-01 to 1970-01-01
)

// Date returns the proleptic Gregorian date of a day counted from 1970-01-01.
func Date(days int64) (year, month, day int64) {
	days += eraStart
	era := FloorDiv(days, eraDays)
	ofEra := days - era*eraDays
	y := (ofEra - ofEra/1460 + ofEra/36524 - ofEra/146096) / 365
	ofYear := ofEra - (365*y + y/4 - y/100)
	m := (5*ofYear + 2) / 153
	day = ofYear - (153*m+2)/5 + 1
	year = y + era*400
	if month = m + 3; month > 12 {
		month -= 12
		year++
	}
	return year, month, day
}

// DayNumber returns the day of a date, counted from 1970-01-01.
func DayNumber(year, month, day int64) int64 {
	if month <= 2 {
		year--
	}
	era := FloorDiv(year, 400)
	y := year - era*400
	ofYear := (153*((month+9)%12)+2)/5 + day - 1
	return era*eraDays + y*365 + y/4 - y/100 + ofYear - eraStart
}
