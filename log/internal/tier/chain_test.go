package tier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
)

// An object is written as previous ID, ID, from and to. The state has the offsets 0 to 8, and ends with d.
func TestChain(t *testing.T) {
	for _, c := range []struct{ name, listing, want string }{
		{"whole", "cd68 .a02 bc46 ab24", "a b c d"},
		{"orphans", "cd68 ax24 .a02 bc46 ab24 by47 dz89", "a b c d"},
		{"one missing", ".a02 ab24 cd68", "a b c?4 d"},
		{"the first missing", "ab24 bc46 cd68", "a?0 b c d"},
		{"the last missing", ".a02 ab24 bc46", "a b c d?6"},
		{"two can precede the missing one", ".a02 ab24 ax23 cd68", "a c?2 d"},
		{"a stranger cannot", ".a02 yx24 ab24 cd68", "a b c?4 d"},
		{"a second history", ".a02 ab24 ax25 xy57 bc46 cd68", "a b c d forked"},
		{"no guess in a fork", ".a02 ab24 ax25 xy57 bc46", "d?0 forked"},
	} {
		var listed []Object
		for o := range strings.FieldsSeq(c.listing) {
			listed = append(listed, Object{Previous: uint64(o[0]), ID: uint64(o[1]), From: int64(o[2] - '0'), To: int64(o[3] - '0')})
		}
		chain, got := NewChain(&meta.TierState{End: 8, Last: 'd'}, listed), ""
		for _, l := range chain.Links {
			if got += fmt.Sprintf(" %c", l.ID); l.Missing {
				got += fmt.Sprint("?", l.From)
			}
		}
		if chain.Forked {
			got += " forked"
		}
		if got[1:] != c.want {
			t.Errorf("%s:%s, want %s", c.name, got, c.want)
		}
	}
}
