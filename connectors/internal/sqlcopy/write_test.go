package sqlcopy

import (
	"slices"
	"testing"
)

// An insert and an update that omits its large value cannot share a statement, and neither can be left out.
func TestOmittedValueKeepsTheEarlierChange(t *testing.T) {
	text := []byte("abbaab")
	var lines []line
	for i, omitted := range []string{"", "\x00\x01", "\x00\x01", "\x00\x01", "", ""} {
		lines = append(lines, line{begin: i, keyEnd: i + 1, omitted: omitted})
	}
	now, later := lastChanges(text, slices.Clone(lines))
	if !slices.Equal(now, []line{lines[0], lines[5]}) || !slices.Equal(later, lines[3:5]) {
		t.Errorf("now %v, later %v", now, later)
	}
}
