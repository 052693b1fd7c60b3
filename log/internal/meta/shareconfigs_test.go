package meta

import (
	"testing"
	"time"
)

func TestLookback(t *testing.T) {
	const invalid = -1
	for text, want := range map[string]time.Duration{
		"P1DT2H30M": 26*time.Hour + 30*time.Minute, "pt1.5s": 1500 * time.Millisecond, "PT0S": 0, "P99999999999999999999D": maxLookback,
		"": invalid, "P": invalid, "PT": invalid, "1h": invalid, "P1M": invalid, "-PT1H": invalid,
	} {
		if got, ok := Lookback("by_duration:" + text); ok != (want != invalid) || ok && got != want {
			t.Errorf("%q is %v, %v; want %v", text, got, ok, want)
		}
	}
}
