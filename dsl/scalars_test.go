package dsl

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"200ms": 200 * time.Millisecond, "1d 12 h": 36 * time.Hour} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%q is %v (%v), not %v", text, got, err, want)
		}
	}
	for text, says := range map[string]string{"5": "with a unit", "-5s": "negative", "9999999999d": "too long"} {
		if got, err := parseDuration(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q is %v (%v)", text, got, err)
		}
	}
}
