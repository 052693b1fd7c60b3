package postgres

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/internal/capture"
)

func TestAPositionKeepsAKeyThatIsNotUTF8(t *testing.T) {
	p := position{Version: separateVersion}
	p.extend(7, []string{"a", "caf\xe9"})
	got, err := decodePosition(p.encode())
	if err != nil || !slices.Equal(got.Ranges[0].Last, p.Ranges[0].Last) || !strings.Contains(string(p.encode()), `"last":["a",`) {
		t.Errorf("%s gives %v, %v", p.encode(), got, err)
	}
}

// The positions of earlier releases say nothing of padding, but have the type of each column.
func TestOnlyAPositionThatHasReadPaddingIsOutdated(t *testing.T) {
	table := &config{Declaration: capture.Declaration{Mode: capture.AsTable, Snapshot: true}}
	for identity, want := range map[string]bool{"1:1042(8)": true, "1:1014(8)": true, "1:text": false, "1042:23(-1)": false} {
		renewed, _ := table.outdated([]byte(`{"version":1,"origin":{"columns":{"id":"` + identity + `"}},"offset":3,"lsn":7}`))
		again, _ := table.outdated(renewed)
		if at, err := decodePosition(renewed); (renewed != nil) != want || again != nil || err != nil || want && (at.LSN != 7 || at.Offset != 3) {
			t.Errorf("%s is renewed as %s, and then as %s", identity, renewed, again)
		}
	}
}

// PostgreSQL 15 gave a new slot the snapshot 808:806:, in which a row of transaction 806 was visible.
func TestASnapshotSeesAllTransactionsBelowItsXmin(t *testing.T) {
	if got, want := seenBy("808:806:", "815:812:"), seenBy("808:808:", "815:815:"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
