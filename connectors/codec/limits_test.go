package codec

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// Each line of a broken row was read to the end of all that followed it, so a megabyte took minutes.
func TestBrokenRowsAreNotReadAgainAndAgain(t *testing.T) {
	schema := schemaOf(t, "v: string, w: string")
	csv := newCSVDecoder(schema, nil, csvOptions{csvSyntax: csvSyntax{delimiter: ',', quotes: true}})
	lines := strings.Repeat(`a","`+"\n", 10)
	if row, n := csv.Next([]byte(lines), 1<<20, false); string(row) != `a","` || n != 5 {
		t.Errorf("csv waits for more text, or takes %q", row)
	}

	json, open := newJSONDecoder(schema, nil, timeReader{}), `{"v":[`+"\n"
	for depth, want := range map[int]int{3: 1, 100: 100} {
		text := strings.Repeat(open, depth) + `{"cut` + "\n" + `{"v":"a"}` + "\n"
		if _, n := json.Next([]byte(text), 1<<20, true); n != want*len(open) {
			t.Errorf("of %d open objects, a row takes %d bytes", depth, n)
		}
	}
}

// A megabyte of {} in a list of wide objects took a gigabyte.
func TestAbsentMembersAreBounded(t *testing.T) {
	var members []string
	for i := range 500 {
		members = append(members, fmt.Sprintf("c%d: bool|null", i))
	}
	d := newJSONDecoder(schemaOf(t, "v: [[{"+strings.Join(members, ", ")+"}]]"), nil, timeReader{})
	row := func(lists int) []byte {
		list := "[" + strings.Repeat("{},", 999) + "null]"
		return []byte(`{"v":[` + strings.Repeat(list+",", lists-1) + list + "]}")
	}
	if err := d.Decode(row(300)); !errors.Is(err, errAbsent) {
		t.Errorf("got %v", err)
	}
	if err := d.Decode(row(1)); err != nil || d.Rows() != 1 {
		t.Errorf("after that: %v, and %d rows", err, d.Rows())
	}
}

// For each {} of a list, all text up to the next quote was hashed, which took minutes for a megabyte.
func TestNoKeyIsSoughtBeyondItsObject(t *testing.T) {
	var l layout
	l.reset()
	for i := range 100 {
		if l.bucket(fmt.Appendf(nil, `{},{},%d,{"a":1}`, i), 0) != l.bucket([]byte("{}"), 0) {
			t.Fatal("the bucket depends on the text after the object")
		}
	}
}
