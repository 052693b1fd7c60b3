package infer

import (
	"strings"
	"testing"
	"time"
)

// A syslog over New Year got one year for all lines, and out_of_order: 365d.
func TestSyslogOverNewYear(t *testing.T) {
	s, err := guessText(t, "syslog", "Dec 31 23:59:00 gate cron: a\nJan  1 00:01:00 gate cron: b\n")
	expect(t, s, err, "out_of_order: 0s", "no year")
	if got := s.Time.Last.Sub(s.Time.First); got != 2*time.Minute {
		t.Errorf("the lines are %v apart", got)
	}
}

func TestDateYearless(t *testing.T) {
	now := time.Date(2026, 12, 25, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct{ path, stamps, want string }{
		{"syslog", "Dec 20,Dec 24", "2026"},
		{"syslog", "Dec 31,Jan 1", "2025"},
		{"syslog", "Dec 20,Jan 3", "2025"},
		{"syslog*", "Dec 24,Dec 20", `timestamp("2026-06-25")`},
		{"syslog*", "Jan 1,Dec 31", `timestamp("2025-12-30")`},
	} {
		s := &Source{Path: c.path}
		if got := s.dateYearless(strings.Split(c.stamps, ","), "Jan 2", now); got != c.want {
			t.Errorf("%s with %s: %s, want %s", c.path, c.stamps, got, c.want)
		}
	}
}
