package lake

import (
	"fmt"
	"slices"
	"testing"
)

func TestTheAbsentObjectsThatWereReadFirstAreForgotten(t *testing.T) {
	m := memory{marks: map[string]mark{"present": {}}}
	for i := range int64(maxAbsent + 2) {
		m.marks[fmt.Sprint(absentPrefix, i)] = mark{span: span{first: i + 1, rows: 1}}
	}
	if got := m.excessAbsent(); !slices.Equal(got, []string{absentPrefix + "0", absentPrefix + "1"}) {
		t.Errorf("it forgets %.100q", got)
	}
}
