package logview

import (
	"testing"
	"time"
)

// Unix seconds were read as milliseconds, and a time as the console prints it was refused.
func TestParseTime(t *testing.T) {
	for text, want := range map[string]string{
		"1799128800":                  "2027-01-05T06:00:00Z",
		"@1799128800250":              "2027-01-05T06:00:00.25Z",
		"2027-01-05 06:00:00.250 UTC": "2027-01-05T06:00:00.25Z",
		"2027-01-05 06:00:00.250":     "2027-01-05T05:00:00.25Z",
		"2027-01-05 06:00:00+02:00":   "2027-01-05T04:00:00Z",
		"2027-01-05":                  "2027-01-04T23:00:00Z",
		"20270105":                    "",
		"1799128800250000":            "",
		"@-5":                         "",
	} {
		at, ok := ParseTime(text, time.Time{}, time.FixedZone("", 3600))
		if got := at.UTC().Format(time.RFC3339Nano); ok != (want != "") || ok && got != want {
			t.Errorf("ParseTime(%q) = %s, %v; want %q", text, got, ok, want)
		}
	}
	if _, ok := ParseTime("2027-01-05 06:00", time.Time{}, nil); ok {
		t.Error("a time without a zone is accepted where it needs one")
	}
}
