package outputs

import "testing"

func TestMarksOfManyRewinds(t *testing.T) {
	at := func(offset, from int64) Mark { return Mark{Offsets: []int64{offset}, Column: "at", From: &from} }
	var marks []Mark
	for i := range int64(maxRewinds + 2) {
		marks = at(i, 100+i).After(marks)
	}
	if m := marks[0]; len(marks) != maxRewinds || m.Offsets[0] != 2 || *m.From != 100 || !m.Inexact || marks[1].Inexact {
		t.Errorf("%d marks, of which the first is %+v from %d", len(marks), m, *m.From)
	}
	if left := at(50, 104).After(marks); len(left) != 3 {
		t.Errorf("a rewind to the time of the third has left %d marks", len(left))
	}
	if left := (Mark{Offsets: []int64{50}}).After(marks); len(left) != 1 {
		t.Errorf("a rewind to the beginning has left %d marks", len(left))
	}
}
