package infer

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// clockLayouts are the ways to write a time of day in a column of its own.
var clockLayouts = func() (all []string) {
	for _, clock := range []string{"15:04:05", "15:04", "3:04:05 PM", "3:04 PM", "3:04:05PM", "3:04PM", "3:04:05 pm", "3:04 pm", "3:04pm", "15.04.05"} {
		all = append(all, clock, clock+"Z07:00", clock+" Z07:00", clock+"-0700", clock+" -0700")
	}
	return all
}()

// compactClocks are the layouts of those times of day that look like any other number.
var compactClocks = []string{"150405", "1504"}

var (
	clockWords    = []string{"time", "clock", "hour", "hhmm", "hhmmss", "zeit", "uhrzeit", "heure", "hora"}
	durationWords = []string{"duration", "elapsed", "taken", "spent", "length", "total", "response", "wait", "ms", "seconds", "minutes"}

	midnight  = regexp.MustCompile(`^\d{8}$|^[^:]*[-/. ][^:]*[-/. ][^:]*$|[T ]0?0:00(:00(\.0+)?)?(Z| ?[+-][\d:]+)?$`)
	likeClock = regexp.MustCompile(`(?i)^ *\d\d?([:h]\d\d| ?[ap]m\b)`)
)

// clock is a column that seems to hold the time of day.
type clock struct {
	*Column
	layout string // "" if none fits
	zones  namedZones
}

// clockOf returns the column that would hold the time of day if date is a column of dates, or nil.
// It can be read only if it is next to the dates or is named so, since a duration looks the same.
func (s *Source) clockOf(date *Column) *clock {
	if slices.ContainsFunc(date.Values, func(v string) bool { return !midnight.MatchString(v) }) {
		return nil // before the search, which each column of a wide file would otherwise repeat
	}
	at := slices.Index(s.Columns, date)
	var found *clock
	for i, c := range s.Columns {
		if c == date || c.isTime() || len(c.Values) == 0 || c.Named(durationWords...) {
			continue
		}
		next, named := i == at+1, c.Named(clockWords...)
		if !likeClock.MatchString(c.Values[0]) && !next && !named {
			continue
		}
		k := &clock{Column: c}
		if next || named {
			k.findLayout(named)
		}
		switch {
		case k.layout != "" && (next || found == nil || found.layout == ""):
			found = k
		case found == nil && (likeClock.MatchString(c.Values[0]) || named && strings.ContainsAny(c.Values[0], "0123456789")):
			found = k
		}
	}
	return found
}

// findLayout sets the layout and the zones. Bare digits count only in a column that is named like
// a time, and only if all of them fit.
func (k *clock) findLayout(named bool) {
	if k.Type.Kind != columnar.String && k.Type.Kind != columnar.Int64 {
		return
	}
	for _, layout := range compactClocks {
		if named && !slices.ContainsFunc(k.Values, func(v string) bool { return !fitsLayout(layout, v) }) {
			k.layout = layout
			return
		}
	}
	values := k.Values
	if z, ok := findZones(values); ok {
		k.zones, values = z, z.replace(values)
	}
	if bestLayout(clockLayouts, values[:min(len(values), 5)]) != "" {
		k.layout = bestLayout(clockLayouts, values)
	}
}

// addClock adds the time of day to an event time that is only a date. It joins them as text, since
// adding hours to midnight is wrong on the days when clocks change.
func (s *Source) addClock(date *Column) {
	k := s.clockOf(date)
	if k == nil {
		return
	}
	if k.layout == "" || !s.Time.Local {
		s.note(Finding{Kind: PossibleTime, remedy: inTimeExpr}, "the {time} is the midnight of %s; if %s, with values such as %.40q, is the time of day, join them",
			date.Name(), k.Name(), k.Values[0])
		return
	}
	text := s.withOffsets("trim("+k.Ref()+")", k.zones)
	if k.Type.Kind == columnar.Int64 {
		text = "string(" + k.Ref() + ")"
	}
	layout := "2006-01-02 " + k.layout
	s.Time.expr = fmt.Sprintf(`parse_time(format_time(%s, "2006-01-02 ") + %s, %q)`, date.Ref(), text, layout)
	s.Time.clock, s.Time.Local = k.Column, !calendar.HasOffset(layout)
	s.note(Finding{Kind: ChosenTime, remedy: onlyDate, value: date.asEventTime().setting()},
		"the {time} joins %s and %s; if %[2]s is not the time of day", date.Name(), k.Name())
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
		fit := count(values, func(v string) bool { return fitsLayout(layout, v) })
		if fit > most {
			best, most = layout, fit
		}
	}
	return best
}

func fitsLayout(layout, value string) bool {
	_, err := time.Parse(layout, strings.TrimSpace(value))
	return err == nil
}
