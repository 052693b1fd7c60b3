package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestChooseVoters(t *testing.T) {
	// A node is L (leader), V (voter) or l (learner), then its troubles, then @rack.
	for _, c := range []struct{ nodes, want string }{
		{"L l", "[1]"},
		{"L l l", "[1 2 3]"},
		{"L l l-down", "[1]"},
		{"L l l-behind", "[1]"},
		{"L l l-fenced", "[1]"},
		{"l V V L", "[2 3 4]"},
		{"L V V l l l", "[1 2 3 4 5]"},
		{"L V V-down l", "[1 2 3]"},
		{"L V V-down-away l", "[1 2 4]"},
		{"L V V-down-away", "[1 2 3]"},
		{"V L V-removed", "[2]"},
		{"L-removed l", "[2]"},
		{"L-removed l-down", "[]"},
		{"L-removed V-down V", "[3]"},
		{"L V-down V V V-removed", "[1 3 4]"},
		{"L@a V@a V@b l@c", "[1 3 4]"},
		{"L@a V@a V@b l@b", "[1 2 3]"},
		{"L@a V@a V@a V@b V@b l@c", "[1 2 4 5 6]"},
		{"L@a V-down@b V-down@c V@a V-removed@a", "[]"},
	} {
		var seats []seat
		for i, node := range strings.Fields(c.nodes) {
			has := func(trouble string) bool { return strings.Contains(node, trouble) }
			_, rack, _ := strings.Cut(node, "@")
			seats = append(seats, seat{raftID: uint64(i + 1), rack: rack, member: true, leader: node[0] == 'L', voter: node[0] != 'l',
				removed: has("removed"), live: !has("down"), away: has("away"), caughtUp: !has("behind"), fit: !has("fenced")})
		}
		if got := fmt.Sprint(slices.Sorted(slices.Values(chooseVoters(seats)))); got != c.want {
			t.Errorf("%s: got %s, want %s", c.nodes, got, c.want)
		}
	}
}
