package infer

import (
	"regexp"
	"slices"

	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
)

var dateType = columnar.Type{Kind: columnar.Date}

// withClock matches a time that names its time of day, even if that is midnight, and Unix time.
var withClock = regexp.MustCompile(`:|\dT\d|\d{9}`)

// findDates declares those columns of times as dates whose values name only days.
func (s *Source) findDates(times []*Column) {
	layout := s.options["time_format"]
	for _, c := range times {
		if slices.ContainsFunc(c.Values, withClock.MatchString) {
			continue
		}
		if t := s.try(c, dateType, "time_format", layout); t.decoded == s.try(c, c.Type, "time_format", layout).decoded {
			c.Type.Kind = columnar.Date
		}
	}
}

func (c *Column) isTime() bool {
	return c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.Date
}

// asEventTime returns the event time that a column of times or dates gives.
func (c *Column) asEventTime() *Time {
	if c.Type.Kind == columnar.Date {
		return &Time{Field: c.Name(), expr: "timestamp(" + c.Ref() + ")"}
	}
	return &Time{Field: c.Name()}
}

// setting returns the event time as a key and value of event_time.
func (t *Time) setting() string {
	if t.expr != "" {
		return "expr: " + yamltext.Scalar(t.expr)
	}
	return "field: " + t.Field
}
