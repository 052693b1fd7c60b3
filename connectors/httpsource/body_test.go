package httpsource

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"testing"
	"unicode/utf8"
)

// FuzzSplitJSON compares the rows with those that encoding/json finds.
func FuzzSplitJSON(f *testing.F) {
	for _, seed := range []string{`{"a":[1]}`, ` [ 1 , {"b":"]"} , [ ] ,"x" ] `, "{}\n{}{}", `[]`, `[ ]`, `[1,]`, `{"a":`, `{"b":1, "\u0061" : [ true ,null] }`, `{"a":null}`, `{ }`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want []string
		collect := func(row []byte) error {
			if got = append(got, string(row)); !json.Valid(row) {
				t.Fatalf("the row %q is not JSON", row)
			}
			return nil
		}
		_ = splitJSON(text, []string{"a"}, collect)
		got = nil
		err := splitJSON(text, nil, collect)
		if !utf8.Valid(text) || len(text) > 1000 { // the library takes any bytes, and deeper nesting
			return
		}
		for d := json.NewDecoder(bytes.NewReader(text)); ; {
			var value json.RawMessage
			if failed := d.Decode(&value); failed != nil {
				if failed == io.EOF && json.Valid(text) && err != nil || err == nil && (failed != io.EOF || !slices.Equal(got, want)) {
					t.Fatalf("got %q, %v; want %q, %v", got, err, want, failed)
				}
				return
			}
			elements := []json.RawMessage{value}
			if value[0] == '[' {
				_ = json.Unmarshal(bytes.Clone(value), &elements)
			}
			for _, e := range elements {
				want = append(want, string(e))
			}
		}
	})
}
