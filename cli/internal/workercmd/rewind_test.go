package workercmd

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
)

func TestParseRewindTime(t *testing.T) {
	now, zone := time.Date(2026, 2, 1, 9, 0, 0, 0, time.UTC), time.FixedZone("", 3600)
	for text, want := range map[string]time.Time{
		"earliest":             {},
		"-24h":                 now.AddDate(0, 0, -1),
		"2026-01-31T12:00:00Z": time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC),
		"2026-01-31 12:00":     time.Date(2026, 1, 31, 11, 0, 0, 0, time.UTC),
		"2026-01-31":           time.Date(2026, 1, 30, 23, 0, 0, 0, time.UTC),
	} {
		if got, err := parseRewindTime(text, now, zone); err != nil || !got.Equal(want) {
			t.Errorf("%s is %v (%v), want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"24h", "end", "12345", "31.01.2026"} {
		if _, err := parseRewindTime(text, now, zone); !term.IsUsage(err) {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

// The preview called a topic's offsets rows, though they include transaction markers and aborted records.
func TestRewindPreviewNamesOffsets(t *testing.T) {
	var out strings.Builder
	f := rewindFlags{target: &target{term: term.New(strings.NewReader(""), &out, io.Discard)}}
	var plan engine.RewindPlan
	if err := json.Unmarshal([]byte(`{"effects": [{"kind": "source", "name": "s", "replayed": 2, "rows": 40}]}`), &plan); err != nil {
		t.Fatal(err)
	}
	err := f.printPlan(&plan, "A rewind")
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || !strings.Contains(got, "OFFSETS FOR STATE OFFSETS AGAIN WHAT HAPPENS source s 2 40") {
		t.Errorf("%v:\n%s", err, &out)
	}
}
