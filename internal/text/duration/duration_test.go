package duration

import (
	"errors"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0s": 0, "200ms": 200 * time.Millisecond, "1m30s": 90 * time.Second, "1.5h": 90 * time.Minute, "5µs": 5 * time.Microsecond,
		"2d": 48 * time.Hour, "1d12h": 36 * time.Hour, "0.5d": 12 * time.Hour, "1w": 7 * 24 * time.Hour, "106751d": 106751 * 24 * time.Hour,
		"5 min": 5 * time.Minute, "100 ms": 100 * time.Millisecond, "1h 30m": 90 * time.Minute, " 1 hour 30 Minutes ": 90 * time.Minute,
		"2 days": 48 * time.Hour, "10 secs": 10 * time.Second, "3 hr": 3 * time.Hour, "90\u00a0s": 90 * time.Second, "5 usec": 5 * time.Microsecond,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q is %v (%v), not %v", text, got, err, want)
		}
	}
	for text, want := range map[string]error{
		"": ErrSyntax, "5": ErrSyntax, "-5s": ErrSyntax, "1y": ErrSyntax, "1M": ErrSyntax, "d": ErrSyntax, "1d-5h": ErrSyntax, "NaNs": ErrSyntax,
		"1..5s": ErrSyntax, "5 s s": ErrSyntax, "5 4 s": ErrSyntax, "5, s": ErrSyntax, "PT5M": ErrSyntax, "3 months": ErrSyntax, "+5s": ErrSyntax,
		"9999999999d": ErrRange, "106751d24h": ErrRange, "99999999999999999999s": ErrRange, "106752d": ErrRange,
	} {
		if got, err := Parse(text); !errors.Is(err, want) {
			t.Errorf("%q is %v (%v), not refused with %v", text, got, err, want)
		}
	}
}
