package codec

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/spec"
)

func unpackerOf(t testing.TB, schema, rows string) Unpacker {
	t.Helper()
	format, _ := Lookup("json")
	d, err := format.NewDecoder(schemaOf(t, schema), nil, spec.Config{Values: map[string]spec.Value{"rows": {Set: true, Text: rows}}})
	if err != nil {
		t.Fatal(err)
	}
	return d.(Unpacker)
}

const withEnvelope = "n: int64|null, envelope: {id: string|null, data: {page: int64|null}}"

func TestUnpack(t *testing.T) {
	for _, c := range []struct{ schema, rows, value, want string }{
		{"n: int64", "r", ` {"a": {"r": [0]}, "\u0072" : [ {"n": 1} , 2 ], "r": [3], "z": "]"} `, `{"n": 1} 2 `},
		{"n: int64", "r", `{"r": []}`, ""},
		{"n: int64", ".", ` [ {"n": 1}, {"n": 2} ] `, `{"n": 1} {"n": 2} `},
		{"n: int64", ".", `{"n": 1}`, `{"n": 1} `},
		{"n: int64", ".", `[]`, ""},
		{"n: int64", ".", `[{"n": 1}] x`, "unexpected text"},
		{"n: int64", "r", `{"r": null}`, ""},
		{withEnvelope, "data.items", `{"x": 0, "data": {"items": [{"n":1}, { }], "page": 2}, "id": "a"}`,
			`{"envelope":{"data": {"items": null,"page": 2},"id": "a"},"n":1} {"envelope":{"data": {"items": null,"page": 2},"id": "a"} } `},
		{"n: int64", "r", `{"R": []}`, "the object has no member r, which holds the rows"},
		{"n: int64", "r", `{"r": {}}`, "is not a list"},
		{"n: int64", "r", `[]`, "expected an object with the member r"},
		{"n: int64", "r", `{"r": [{"n": 1} {"n": 2}]}`, "expected , or ]"},
		{"n: int64", "r", `{"r": [{"n": 1}]`, jsonscan.ErrEnd.Error()},
		{"n: int64", "r", `{"r": [` + strings.Repeat("0,", maxEnvelopeRows) + "0]}", "more than 1000000 rows"},
		{withEnvelope, "r", `{"id": "` + strings.Repeat("x", 1<<16) + `", "r": [` + strings.Repeat("{},", 1<<10) + "{}]}", "declare fewer of its members"},
	} {
		rows, err := unpackerOf(t, c.schema, c.rows).Unpack([]byte(c.value))
		if err != nil {
			if c.want == "" || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%.80s: %v", c.value, err)
			}
			continue
		}
		got := ""
		for row := range rows {
			got += string(row) + " "
		}
		if got != c.want {
			t.Errorf("%.80s:\n got %.200s\nwant %s", c.value, got, c.want)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add([]byte(`{"id": "a", "data": {"page": 1, "items": [{"n": 1}, {}]}}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		rows, err := unpackerOf(t, withEnvelope, "data.items").Unpack(value)
		if err != nil || !json.Valid(value) {
			return
		}
		for row := range rows {
			if !json.Valid(row) {
				t.Errorf("%s gives %s", value, row)
			}
		}
	})
}
