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
