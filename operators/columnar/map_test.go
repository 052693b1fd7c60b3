package columnar

import "testing"

func TestTheTextOfMaps(t *testing.T) {
	const text = `{a: {"*": string|null}, b: [{"*": {x: int64, y: {"*": [bool]}}}], c: {*: int64}}`
	s, err := ParseSchema(text)
	if err != nil || s.String() != text {
		t.Fatalf("%v, %v", s, err)
	}
	if got := s.Columns[1].Type.Elem.Columns[0].Type.Elem.String(); got != `{key: string, value: {x: int64, y: {"*": [bool]}}}` {
		t.Errorf("the entries are %s", got)
	}
	if m := s.Columns[0].Type; m.SameValues(ListOf(m.Elem)) {
		t.Error("a map passes for the list of its entries")
	}
	if _, err := ParseType(`{"*": string`); err == nil {
		t.Error("a map that is not closed is taken")
	}
}
