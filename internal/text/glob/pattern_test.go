package glob

import (
	"strings"
	"testing"
)

func TestABackslashInAKeyIsOrdinary(t *testing.T) {
	if p, err := Parse(`a\*`); err != nil || !p.Match(`a\b`) || p.Match("a*") {
		t.Errorf("the backslash escapes, or %v", err)
	}
}

func FuzzEscape(f *testing.F) {
	for _, key := range []string{"a", "a/**/[!b]?", `a\b`, "[z-a]", "\xff*\xfe", "a\n(+)"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		_, _ = ParsePath(key) // it must not panic
		if key == "" || strings.HasSuffix(key, "/") {
			return
		}
		if p, err := Parse(Escape(key)); err != nil || !p.Match(key) {
			t.Errorf("%q does not match %q: %v", Escape(key), key, err)
		}
	})
}
