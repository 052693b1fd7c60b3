// Package duration parses durations as people write them: 5s, 1h30m, 7d, 5 min, 1 hour 30
// minutes. The result is a time.Duration, so a day has 24 hours.
package duration

import (
	"errors"
	"math"
	"strings"
	"time"
	"unicode"
)

// ErrSyntax means that a text is not a duration.
var ErrSyntax = errors.New("not a duration")

// ErrRange means that a duration is longer than 292 years.
var ErrRange = errors.New("too long a duration")

// units are the unit names beyond Go's own. M is left out: it could mean month or minute.
var units = map[string]string{
	"nanosecond": "ns", "microsecond": "us", "usec": "us", "millisecond": "ms", "msec": "ms", "milli": "ms",
	"second": "s", "sec": "s", "minute": "m", "min": "m", "hour": "h", "hr": "h",
	"day": "d", "week": "w",
}

// Parse reads a duration that is not negative: numbers, each with a unit, with or without
// spaces. 0 alone needs no unit.
func Parse(text string) (time.Duration, error) {
	rest := strings.TrimSpace(text)
	if rest == "0" {
		return 0, nil
	}
	if rest == "" {
		return 0, ErrSyntax
	}
	var total time.Duration
	for rest != "" {
		var number, unit string
		number, rest = cut(rest, func(r rune) bool { return r >= '0' && r <= '9' || r == '.' })
		unit, rest = cut(rest, unicode.IsLetter)
		d, err := part(number, unit)
		if err != nil {
			return 0, err
		}
		if total += d; total < 0 {
			return 0, ErrRange
		}
	}
	return total, nil
}

// cut splits off the leading runes that match, and skips the spaces after them.
func cut(text string, belongs func(rune) bool) (front, rest string) {
	end := strings.IndexFunc(text, func(r rune) bool { return !belongs(r) })
	if end < 0 {
		return text, ""
	}
	return text[:end], strings.TrimLeftFunc(text[end:], unicode.IsSpace)
}

func part(number, unit string) (time.Duration, error) {
	if number == "" {
		return 0, ErrSyntax
	}
	if len(unit) > 2 {
		unit = strings.ToLower(unit)
		if known, ok := units[strings.TrimSuffix(unit, "s")]; ok {
			unit = known
		}
	} else if known, ok := units[unit]; ok { // hr
		unit = known
	}
	hours := time.Duration(1)
	switch unit {
	case "d":
		unit, hours = "h", 24
	case "w":
		unit, hours = "h", 7*24
	}
	d, err := time.ParseDuration(number + unit)
	switch {
	case err != nil && strings.Trim(number, "0123456789") == "" && validUnit(unit):
		return 0, ErrRange
	case err != nil:
		return 0, ErrSyntax
	case d > math.MaxInt64/hours:
		return 0, ErrRange
	}
	return d * hours, nil
}

// validUnit reports whether a unit is one of Go's.
func validUnit(unit string) bool {
	_, err := time.ParseDuration("1" + unit)
	return err == nil
}
