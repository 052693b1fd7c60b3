package mysql

import (
	"os"
	"strings"
	"testing"
)

// The positions that 90e5ba2f has committed within a transaction; see the README beside them.
func TestPositionsOfAReleaseKeepTheirMeaning(t *testing.T) {
	text, err := os.ReadFile("../../cli/testdata/state/90e5ba2f/changefeed.positions")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for i, want := range []struct {
		table         string
		offset, begun int64
	}{{"test.accounts", 7, 1}, {"test.entries", 4102, 4096}} {
		p, err := decodePosition([]byte(lines[i]))
		if err != nil {
			t.Fatal(err)
		}
		reach := p.reach()
		if p.Origin.Table != want.table || p.Offset != want.offset || p.Snapshot ||
			p.Read.String() != "0-1-6" || reach.String() != "0-1-7" || p.Begun["0-1-7"] != want.begun {
			t.Errorf("%s is read as %+v", lines[i], p)
		}
		if got := p.encode(); string(got) != lines[i] {
			t.Errorf("%s is written again as %s", lines[i], got)
		}
	}
}
