package infer

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// clockLayouts are the ways to write a time of day in a column of its own.
var clockLayouts = []string{
	"15:04:05", "15:04", "15:04:05Z07:00", "3:04:05 PM", "3:04 PM", "3:04PM", "3:04:05 pm", "3:04 pm", "3:04pm", "15.04.05",
}

var midnight = regexp.MustCompile(`^[^:]*$|[T ]0?0:00(:00(\.0+)?)?$`)

// clockOf returns the column that would hold the time of day if date is a column of dates, or nil.
// It is next to the dates or is named so, since a duration looks the same.
func (s *Source) clockOf(date *Column) *Column {
	at := slices.Index(s.Columns, date)
	var named *Column
	for i, c := range s.Columns {
		next := i == at+1
		if c == date || c.Type.Kind != columnar.String || len(c.Values) == 0 || !next && !c.Named("time", "clock", "hour", "zeit", "uhrzeit", "heure", "hora") {
			continue
		}
		if c.Named("duration", "elapsed", "taken", "spent", "length", "total") || bestLayout(clockLayouts, c.Values[:min(len(c.Values), 5)]) == "" {
			continue
		}
		if next || named == nil {
			named = c
		}
	}
	if named == nil || count(date.Values, midnight.MatchString) < len(date.Values) {
		return nil
	}
	return named
}

// addClock adds the time of day to an event time that is only a date. It joins them as text, since
// adding hours to midnight is wrong on the days when clocks change.
func (s *Source) addClock(date *Column) {
	clock := s.clockOf(date)
	if clock == nil || !s.Time.Local {
		return
	}
	layout := "2006-01-02 " + bestLayout(clockLayouts, clock.Values)
	s.Time.expr = fmt.Sprintf(`parse_time(format_time(%s, "2006-01-02 ") + trim(%s), %q)`, date.Ref(), clock.Ref(), layout)
	s.Time.clock, s.Time.Local = clock, !calendar.HasOffset(layout)
	s.notef("the event time joins %s and %s; if %[2]s is not the time of day, use field: %[1]s instead", date.Name(), clock.Name())
}

// InEventTime reports whether the event time is made from the column.
func (s *Source) InEventTime(c *Column) bool {
	return s.Time != nil && (c == s.Time.clock || c.Name() == s.Time.Field)
}

// bestLayout returns the first of the layouts that fit most of the values, or "" if none fits half.
func bestLayout(layouts, values []string) (best string) {
	values = values[:min(len(values), literalLines)]
	most := len(values) / 2
	for _, layout := range layouts {
		fit := count(values, func(v string) bool {
			_, err := time.Parse(layout, strings.TrimSpace(v))
			return err == nil
		})
		if fit > most {
			best, most = layout, fit
		}
	}
	return best
}
