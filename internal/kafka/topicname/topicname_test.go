package topicname

import (
	"strings"
	"testing"
)

func TestRules(t *testing.T) {
	for _, c := range []struct {
		name    string
		valid   bool
		illegal int
	}{
		{"Orders_v1.eu-2", true, -1},
		{ConsumerOffsets, true, -1},
		{"...", true, -1},
		{strings.Repeat("a", 249), true, -1},
		{strings.Repeat("a", 250), false, -1},
		{"", false, -1},
		{".", false, -1},
		{"..", false, -1},
		{"a/b", false, 1},
		{"café", false, 3},
		{"\xff", false, 0},
	} {
		if Valid(c.name) != c.valid || IndexIllegal(c.name) != c.illegal {
			t.Errorf("%q: Check = %v, IndexIllegal = %d; want valid %v, index %d", c.name, Check(c.name), IndexIllegal(c.name), c.valid, c.illegal)
		}
	}
}
