package infer

import (
	"regexp"
	"testing"
	"time"
)

// The dates of a spreadsheet were taken for numbers without a word.
func TestTheNoteOnSerialDatesGivesTheirTime(t *testing.T) {
	for text, want := range map[string]string{"pickup,n\n43547.848,1\n": "2019-03-23 20:21:07", "date,n\n46085,1\n": "2026-03-04 00:00:00", "start;n\n46085,50;1\n": "2026-03-04 12:00:00"} {
		s, err := guessText(t, "a.csv", text)
		expect(t, s, err, "", "spreadsheet's dates")
		s.Time = &Time{expr: regexp.MustCompile(`from_unix.*"s"\)`).FindString(s.Notes()[0])}
		if err := s.Check(t.Context()); err != nil || s.Time.First.UTC().Format(time.DateTime) != want || !s.Columns[0].SerialDate {
			t.Errorf("%q is %v (%v), want %s", text, s.Time.First.UTC(), err, want)
		}
	}
}
