package expr

import (
	"slices"
	"testing"
)

func TestMembers(t *testing.T) {
	for text, want := range map[string][]string{
		`headers["trace"] ?? headers.id ?? headers?.trace`: {"trace", "id"},
		`any(["a"], # == headers["x"])`:                    {"x"},
		`other.id + headers[key] + key`:                    nil,
		`headers.`:                                         nil,
	} {
		if got := Members(text, "headers"); !slices.Equal(got, want) {
			t.Errorf("%s names %q, not %q", text, got, want)
		}
	}
}
