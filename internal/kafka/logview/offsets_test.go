package logview

import (
	"testing"
	"time"
)

func TestParseTarget(t *testing.T) {
	now := time.UnixMilli(10_000_000)
	for text, want := range map[string]Target{
		"start":                    {},
		"end":                      {kind: toEnd},
		"1767225600":               {kind: toOffset, value: 1767225600},
		"@1767225600":              {kind: toTime, value: 1767225600000},
		"42":                       {kind: toOffset, value: 42},
		"1970-01-01T00:00:07Z":     {kind: toTime, value: 7000},
		"1969-12-31T23:59:59.999Z": {kind: toTime}, // -1 would mean the end
		"-1h":                      {kind: toTime, value: 10_000_000 - 3_600_000},
	} {
		if got, err := ParseTarget(text, now); err != nil || got != want {
			t.Errorf("ParseTarget(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"-1", "1h", "yesterday", "@5"} {
		if got, err := ParseTarget(text, now); err == nil {
			t.Errorf("ParseTarget(%q) = %v, not refused", text, got)
		}
	}
}
