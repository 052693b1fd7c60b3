package outputs

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/text/shell"
)

// Records with other keys or windows would count twice, so queries leave them out. But they are often the only copy
// of their results. So a sink remembers their shapes, and they count again if an edit is taken back.

// maxShapes bounds the former shapes of a sink.
const maxShapes = 8

// FormerShape is the records that a sink wrote between two changes of its keys or windows.
type FormerShape struct {
	Since *Mark  `json:"since,omitempty"` // nil for the topic's beginning
	Until Mark   `json:"until"`
	Shape string `json:"shape"`
}

// Fitting returns where the records begin that have the sink's keys and windows, or nil if the first does. It also
// returns the later ones that have others.
func (s *Sink) Fitting() (since *Mark, others []FormerShape) {
	fits := func(f FormerShape) bool { return f.Shape == s.shape() }
	first := slices.IndexFunc(s.Former, fits)
	if first < 0 {
		return s.Since, nil
	}
	return s.Former[first].Since, slices.DeleteFunc(slices.Clone(s.Former[first:]), fits)
}

// Reshaped returns the sinks of o whose rows do not belong with those that an earlier version has written last.
func (o *Outputs) Reshaped(before *Outputs) []Sink {
	return slices.DeleteFunc(slices.Clone(o.Sinks), func(s Sink) bool {
		old := before.predecessor(&s)
		return old == nil || s.Corrected || s.continues(old)
	})
}

// ReshapeWarning says what a change of the sink's keys or windows means.
func (s *Sink) ReshapeWarning(pipeline string) string {
	return "the sink's keys or windows have changed, so queries and charts leave out the topic's earlier records that have others; " + s.ReshapeAdvice(pipeline)
}

// ReshapeAdvice says how to get the results that queries leave out for their keys or windows.
func (s *Sink) ReshapeAdvice(pipeline string) string {
	return fmt.Sprintf("`millrace query %s` reads what the topic has; if no input is gone or has an unrecorded time of arrival, you can compute all results again with %s", s.Topic, shell.Rewind(pipeline, "earliest"))
}

// shape returns a text that is the same for sinks whose rows belong together.
func (s *Sink) shape() string {
	var key []string
	for _, c := range s.Columns {
		if slices.Contains(s.Key, c.Name) {
			key = append(key, c.Name+": "+c.Type)
		}
	}
	slices.Sort(key)
	return fmt.Sprint(key, []string{s.Grid, s.WindowGrid})
}

// endShape notes that the records up to end have the shape of old. It forgets all shapes, and reports false, if one
// query could not read through the records of both.
func (s *Sink) endShape(old *Sink, end *Mark) bool {
	s.Since = end
	if old.Unreadable != "" || old.Table != s.Table || old.shape() == s.shape() {
		s.Former, s.Versions = nil, nil
		return false
	}
	s.Former = append(slices.Clip(s.Former), FormerShape{old.Since, *end, old.shape()})
	s.Former = s.Former[max(0, len(s.Former)-maxShapes):]
	return true
}
