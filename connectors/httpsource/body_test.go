package httpsource

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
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

// Each fault in JSON was reported at byte 0, and JSON for a CSV source as a misspelt column.
func TestRefusalsNameTheFault(t *testing.T) {
	for _, c := range []struct{ format, body, want string }{
		{"json", "{}\n{\"é\":\"l\xe9\"}", "line 2, column 8: the byte 0xE9 is not UTF-8"},
		{"json", `{} {"n":NaN}`, "line 1, column 9: JSON has no NaN"},
		{"json", "[1,\n]", "line 2, column 1: invalid character ']'"},
		{"json", `{"n":`, "column 6: it ends within a value"},
		{"json", strings.Repeat("[", 5000) + strings.Repeat("]", 5000), "levels"},
		{"json", gzipped("{}"), "compressed with gzip"},
		{"csv", `{"id":"a","n1":1}`, "it is JSON, but the source's format is csv"},
		{"csv", "n\x00\n\x001\x00", "without a byte order mark; it must be UTF-8, or begin with that mark"},
		{"csv", "PK\x03\x04", "zip archive"},
	} {
		_, url := listen(t, "", "format: "+c.format+", "+numbers)
		response, err := http.Post(url, "", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(response.Body)
		if _ = response.Body.Close(); response.StatusCode != http.StatusBadRequest || !strings.Contains(string(got), c.want) {
			t.Errorf("%.40q: got %s %s, want %q", c.body, response.Status, got, c.want)
		}
	}
}
