package postgres

import (
	"slices"
	"strings"
	"testing"
)

func TestAPositionKeepsAKeyThatIsNotUTF8(t *testing.T) {
	p := position{Version: positionVersion}
	p.extend(7, []string{"a", "caf\xe9"})
	got, err := decodePosition(p.encode())
	if err != nil || !slices.Equal(got.Ranges[0].Last, p.Ranges[0].Last) || !strings.Contains(string(p.encode()), `"last":["a",`) {
		t.Errorf("%s gives %v, %v", p.encode(), got, err)
	}
}

// PostgreSQL 15 gave a new slot the snapshot 808:806:, in which a row of transaction 806 was visible.
func TestASnapshotSeesAllTransactionsBelowItsXmin(t *testing.T) {
	if got, want := seenBy("808:806:", "815:812:"), seenBy("808:808:", "815:815:"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
