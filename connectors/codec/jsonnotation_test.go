package codec

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

func jsonOptions(name, value string) spec.Config {
	return spec.Config{Values: map[string]spec.Value{name: {Set: true, Text: value}}}
}

// A record such as {"id":17} stopped the run if id was declared string.
func TestAStringColumnTakesLiterals(t *testing.T) {
	format, _ := Lookup("json")
	schema := schemaOf(t, "a: string, xs: [string]")
	for value, want := range map[string]string{
		`{"a":17,"xs":[]}`:                          `{"a":"17","xs":[]}`,
		`{"a":-1.10e+400,"xs":[true,"x",0]}`:        `{"a":"-1.10e+400","xs":["true","x","0"]}`,
		`{"a":123456789012345678901234567,"xs":[]}`: `{"a":"123456789012345678901234567","xs":[]}`,
		`{"a":{"b":"c"}}`:                           `{"b":"c"} is not a string`,
		`{"a":tru}`:                                 "tru is not a string",
		`{"a":1x}`:                                  "expected , or }",
	} {
		d, err := format.NewDecoder(schema, nil, spec.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Decode([]byte(value)); err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", value, err, want)
			}
		} else if got := encodeAll(t, newJSONEncoder(schema), d.Flush())[0]; got != want {
			t.Errorf("%s: %s, want %s", value, got, want)
		}
	}
}

// A Unix time left as text, so an edited record changed its notation.
func TestUnixTimesKeepTheirNotation(t *testing.T) {
	format, _ := Lookup("json")
	schema := schemaOf(t, "s: timestamp(s), ms: timestamp|null, us: timestamp(us), ns: timestamp(ns), all: [timestamp(s)], day: date")
	records := []string{
		`{"s":1767225600,"ms":1767225600123,"us":1767225600123456,"ns":1767225600123456000,"all":[1767225601],"day":"2026-01-01"}`,
		`{"s":1767225600.25,"ms":1767225600123.001,"us":0,"ns":0,"all":[],"day":"2026-01-01"}`,
		`{"s":-0.5,"ms":null,"us":-1,"ns":-1000,"all":[-10],"day":"2026-01-01"}`,
	}
	d, err := format.NewDecoder(schema, nil, jsonOptions("time_format", "epoch"))
	if err != nil {
		t.Fatal(err)
	}
	for _, record := range records {
		if err := d.Decode([]byte(record)); err != nil {
			t.Fatal(err)
		}
	}
	e, err := format.NewEncoder(schema, jsonOptions("time_format", "epoch"))
	if err != nil {
		t.Fatal(err)
	}
	if got := encodeAll(t, e, d.Flush()); !slices.Equal(got, records) {
		t.Errorf("the records are written as %s", got)
	}
	if _, err := format.NewEncoder(schema, jsonOptions("time_format", "%Y")); err == nil || !strings.Contains(err.Error(), "format_time") {
		t.Errorf("a layout gives %v", err)
	}
}
