package typo

import "testing"

func TestEditDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"", "abc", 3}, {"abc", "abc", 0}, {"abc", "acb", 1}, {"abc", "abd", 1}, {"kitten", "sitting", 3}, {"é", "e", 1}} {
		if got := edits(c.a, c.b, 99); got != c.want {
			t.Errorf("from %q to %q: %d, not %d", c.a, c.b, got, c.want)
		}
		if got := edits(c.b, c.a, 99); got != c.want {
			t.Errorf("from %q to %q: %d, not %d", c.b, c.a, got, c.want)
		}
	}
}
