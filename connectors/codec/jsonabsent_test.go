package codec

import (
	"strings"
	"testing"
)

// TestJSONColumnsMismatch: rows whose fields stand within
// an object were nulls without a word; and the error for columns that cannot be null
// advised to allow nulls.
func TestJSONColumnsMismatch(t *testing.T) {
	for _, test := range []struct {
		name, rows    string
		warning, fail string // parts of them; "" for none
	}{
		{name: "as declared", rows: `{"id":"1","user_name":"x"}`},
		{name: "left out", rows: `{"id":"1"}`, fail: "field user_name is missing; declare it string|null"},
		{name: "left out, then there", rows: `{"id":"1"}` + "\n" + `{"id":"2","user_name":"x","UserName":"y"}`, fail: "declare it string|null"},
		{name: "wrapped", rows: `{"count":1,"rows":[{"id":"1","user_name":"x"}]}`, warning: "none of the columns, but count, rows;", fail: "none of the columns, but count, rows;"},
		{name: "an empty object", rows: `{}`, fail: "field id is missing; declare it string|null"},
	} {
		t.Run(test.name, func(t *testing.T) {
			nullable := newJSONDecoder(schemaOf(t, "id: string|null, user_name: string|null"), nil, timeReader{})
			strict := newJSONDecoder(schemaOf(t, "id: string, user_name: string"), nil, timeReader{})
			fail := ""
			for row := range strings.SplitSeq(test.rows, "\n") {
				if err := nullable.Decode([]byte(row)); err != nil {
					t.Fatal(err)
				}
				if err := strict.Decode([]byte(row)); err != nil {
					fail += err.Error()
				}
			}
			if got := Warning(nullable); (got == "") != (test.warning == "") || !strings.Contains(got, test.warning) {
				t.Errorf("warning %q, want %q", got, test.warning)
			}
			if (fail == "") != (test.fail == "") || !strings.Contains(fail, test.fail) {
				t.Errorf("error %q, want %q", fail, test.fail)
			}
		})
	}
}

// TestJSONMembersMismatch: a column whose name has a dot is not the member of an object, and
// the members of objects can be elsewhere, too.
func TestJSONMembersMismatch(t *testing.T) {
	for _, test := range []struct{ schema, row, warning string }{
		{"id: string, user.name: string|null", `{"id":"1","user":{"name":"x"}}`, "no row has a field user.name; is it within user? Then declare user: {name: string|null}"},
		{"id: string, user: {name: string|null}", `{"id":"1","user.name":"x"}`, "no row has a field user.name; is it user.name, with a dot in its name? Then declare it as \"user.name\", outside of user"},
		{"id: string, user: {name: string|null}", `{"id":"1","user":null}`, ""},
	} {
		d := newJSONDecoder(schemaOf(t, test.schema), nil, timeReader{})
		if err := d.Decode([]byte(test.row)); err != nil {
			t.Fatal(err)
		}
		if got := Warning(d); !strings.HasPrefix(got, test.warning) || (got == "") != (test.warning == "") {
			t.Errorf("%s: warning %q, want %q", test.row, got, test.warning)
		}
	}
}
