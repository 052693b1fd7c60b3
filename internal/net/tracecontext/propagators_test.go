package tracecontext

import (
	"fmt"
	"testing"
)

func TestFromEnv(t *testing.T) {
	for value, want := range map[string]string{
		"":                  "{true true} []",
		"NONE":              "{false false} []",
		"tracecontext":      "{true false} []",
		"b3, Baggage":       "{false true} [b3]",
		"xray":              "{true true} [xray]",
		"tracecontext,none": "{false false} []",
	} {
		t.Setenv("OTEL_PROPAGATORS", value)
		if got := fmt.Sprint(FromEnv()); got != want {
			t.Errorf("%q: got %s, want %s", value, got, want)
		}
	}
}
