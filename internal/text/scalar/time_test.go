package scalar

import (
	"strings"
	"testing"
	"time"
)

// TestTimesAsTheyAreWritten: databases, languages and spreadsheets each write times in
// a way of their own. All of these are one moment, or its day.
func TestTimesAsTheyAreWritten(t *testing.T) {
	moment, day := time.Date(2026, 3, 4, 10, 15, 0, 0, time.UTC), time.Date(2026, 3, 4, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		want time.Time
		text []string
	}{
		{moment, []string{
			"2026-03-04T10:15:00Z", "2026-03-04t10:15:00z", "2026-03-04 10:15:00", "2026-03-04T10:15:00", "2026-03-04 10:15", "2026-03-04T10:15Z",
			"2026-03-04 10:15:00 UTC", "2026-03-04 10:15:00.000 GMT", "2026-03-04 11:15:00+01", "2026-03-04T11:15:00+0100", "2026-03-04 11:15:00.000000 +01:00",
			"2026-03-04T05:45:00-0430", "2026/03/04 10:15:00", "2026-3-4 10:15", "20260304T101500Z", "20260304T111500+0100", "20260304T1015Z",
			"2026-03-04T11:15:00+01:00[Europe/Berlin]",
		}},
		{moment.Add(250 * time.Millisecond), []string{"2026-03-04 10:15:00.25", "2026-03-04T10:15:00,250", "2026-03-04 10:15:00.250000123 UTC", "20260304T101500.25Z"}},
		{time.Date(9999, 12, 31, 23, 59, 59, 999999000, time.UTC), []string{"infinity"}},
		{time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC), []string{"-infinity"}},
		{day, []string{"2026-03-04", "2026/03/04", " 2026-03-04 ", "2026-03-04T00:00", "20260304T0000"}},
	} {
		for _, text := range test.text {
			if got, _, err := Time([]byte(text)); err != nil || got != test.want.UnixMicro() {
				t.Errorf("%q is read as %v (%v), want %v", text, time.UnixMicro(got).UTC(), err, test.want)
			}
		}
	}
}

func TestBadTimes(t *testing.T) {
	for _, s := range []string{
		"", " ", "2026", "2026-01", "2026-01-", "2026-01-31T", "2026-01-31T10", "2026-01-31T10:00:00+1:00", "2026-00-31T10:00:00Z", "2026-04-31T10:00:00Z",
		"2026-01-31T24:00:00Z", "2026-01-31T10:60:00Z", "2026-01-31T10:00:60Z", "2026-01-31T10:00:00.Z", "2026-01-31T10:00:00Zx", "2026-01-31x10:00:00Z",
		"202a-01-31T10:00:00Z", "2026-01-31T10:00:00+24:00", "2026-01-31 10:00:00 CET", "2026-01-31 10:00:00 PM", "2026-01/31", "26-01-31",
		"2026-01-31T10:00:00+", "2026013", "202601311", "2026-01-31T1000:00", "10:00", "today",
	} {
		if v, _, err := Time([]byte(s)); err == nil {
			t.Errorf("%q is read as %v", s, time.UnixMicro(v).UTC())
		}
	}
	for _, s := range []string{"04/03/2026", "4.3.2026", "31-01-26 10:00"} {
		if _, _, err := Time([]byte(s)); err == nil || !strings.Contains(err.Error(), "day or month first") {
			t.Errorf("%q: %v", s, err)
		}
	}
}
