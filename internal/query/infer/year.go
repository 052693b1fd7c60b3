package infer

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// dateYearless returns the argument of parse_time that dates times without a year, none of them
// after now. stamps are those of the sample, in its order.
func (s *Source) dateYearless(stamps []string, layout string, now time.Time) string {
	var times []time.Time
	for _, stamp := range stamps {
		if t, err := time.Parse(layout, stamp); err == nil {
			times = append(times, t)
		}
	}
	first, last := times[0], times[len(times)-1]
	if s.Topic == "" && !strings.ContainsAny(s.Path, "*?[") && !s.query { // only event_time rolls the year over
		year := latestYear(first, now)
		if first.After(last.AddDate(0, 9, 0)) { // it rolls over
			year = min(year, latestYear(last, now)-1)
		}
		s.note(Finding{Kind: ChosenTime, remedy: inTime}, "the times have no year; if that of the first line is not %d, change it", year)
		return strconv.Itoa(year)
	}
	// Each file or partition begins at a time of its own, also those before and after the sample.
	since := now.AddDate(0, -6, 0)
	for _, t := range times {
		if t = t.AddDate(latestYear(t, now), 0, -1); t.Before(since) {
			since = t
		}
	}
	s.note(Finding{Kind: ChosenTime, remedy: inTime}, "the times have no year; if they do not begin within a year from %s, change that", since.Format(time.DateOnly))
	return fmt.Sprintf("timestamp(%q)", since.Format(time.DateOnly))
}

// latestYear returns the last year in which the month and day of at have begun in some zone.
func latestYear(at, now time.Time) int {
	for year := now.Year() + 1; ; year-- {
		if t := at.AddDate(year, 0, 0); t.Day() == at.Day() && t.Before(now.Add(day)) {
			return year
		}
	}
}
