package scalar

import (
	"strings"
	"testing"
	"time"
)

// TestForeignLayouts: format_time(t, "%Y-%m-01") gave "%Y-%m-03", because any layout with a digit
// passed for one of Go's.
func TestForeignLayouts(t *testing.T) {
	for layout, want := range map[string]string{
		"%Y-%m-%d %H:%M:%S":         `write "2006-01-02 15:04:05"`,
		"%FT%T%z":                   `write "2006-01-02T15:04:05-0700"`,
		"yyyy-MM-dd'T'HH:mm:ss.SSS": `write "2006-01-02T15:04:05.000"`,
		"yyyyMMdd":                  `write "20060102"`,
		"yyyy-mm-dd":                `write "2006-01-02"`,
		"DD-Mon-YYYY HH24:MI":       `write "02-Jan-2006 15:04"`,
		"Mon DD":                    `write "Jan 02"`,
		"%Y-%m-01":                  "keep fixed text apart",
		"yyyy-MM-01":                "keep fixed text apart",
		"Y-m-01":                    "keep fixed text apart",
		"2006-MM-01":                "keep fixed text apart",
		"yyyy=2006/mm=MM":           "keep fixed text apart",
		"2006-MM-dd":                "keep fixed text apart",
		"%Y week %V":                "a Go layout spells out",
		"M/d/yyyy":                  "a Go layout spells out",
	} {
		if hint, foreign := foreignLayout(layout); !foreign || !strings.Contains(hint, want) {
			t.Errorf("%s: foreign %v, hint %q, want %q", layout, foreign, hint, want)
		}
	}
	for _, layout := range []string{
		time.Layout, time.ANSIC, time.UnixDate, time.RFC850, time.RFC1123Z, time.RFC3339Nano, time.Kitchen, time.StampMicro,
		"Mon", "20060102T150405Z", "15h04m05s", "summary of 2 January, 3 p.m.", "year=2006/month=01", "100% at 15:04",
		"yyyy=2006/mm=01/dd=02", "yyyy=2006/MM=01/dd=02/hh=15/mm=04", "yyyy2006_mm01_dd02", "2006-01-02 (YYYY-MM-DD)",
	} {
		if hint, foreign := foreignLayout(layout); foreign {
			t.Errorf("%s is refused: %s", layout, hint)
		}
	}
}
