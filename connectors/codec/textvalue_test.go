package codec

import (
	"strings"
	"testing"
)

func TestTextValues(t *testing.T) {
	tests := []struct{ typ, text, want, options string }{
		{typ: "float64", text: "007", want: "7"},
		{typ: "float64", text: "+5", want: "5"},
		{typ: "float64", text: " 5 ", want: "5"},
		{typ: "float64", text: "\u00a05", want: "5"},
		{typ: "float64", text: ".5", want: "0.5"},
		{typ: "float64", text: "-.5e1", want: "-5"},
		{typ: "float64", text: "5.", want: "5"},
		{typ: "float64", text: "1.50", want: "1.5"},
		{typ: "float64", text: "1E3", want: "1000"},
		{typ: "int64", text: "1e3", want: "1000"},
		{typ: "int64", text: "-0042", want: "-42"},
		{typ: "int64", text: "5.0", want: "5"},
		{typ: "int64", text: "000", want: "0"},
		{typ: "int64", text: "9223372036854775807", want: "9223372036854775807"},
		{typ: "int64", text: "9223372036854775808", want: "!out of range"},
		// Groups of thousands, where they can be nothing else.
		{typ: "float64", text: "1,249.50", want: "1249.5"},
		{typ: "int64", text: "1,249,000", want: "1249000"},
		{typ: "int64", text: "-12 249", want: "-12249"},
		{typ: "float64", text: "1\u202f249.5", want: "1249.5"},
		{typ: "float64", text: "1'249.5", want: "1249.5"},
		{typ: "int64", text: "1,249", want: `!"1,249" is ambiguous: thousands or decimals?`},
		{typ: "int64", text: "1,249", options: "decimal=.", want: "1249"},
		{typ: "int64", text: "12.000", want: `!"12.000" is ambiguous`},
		{typ: "int64", text: "12.000", options: "decimal=.", want: "12"},
		{typ: "int64", text: "12.000", options: "decimal=,", want: "12000"},
		{typ: "int64", text: "12.00", want: "12"},
		{typ: "float64", text: "1,249", options: "decimal=,", want: "1.249"},
		{typ: "float64", text: "12,5", want: `!set decimal: ","`},
		{typ: "float64", text: "1.249,50", want: `!set decimal: ","`},
		{typ: "float64", text: "12,5", options: "decimal=.", want: `!set decimal: ","`},
		{typ: "float64", text: "-1.249.000,50", options: "decimal=,", want: "-1.2490005e+06"},
		{typ: "int64", text: "1.249", options: "decimal=,", want: "1249"},
		{typ: "float64", text: "1.5", options: "decimal=,", want: "!not a number"},
		{typ: "float64", text: "0,249.5", want: "!not a number"},
		{typ: "float64", text: "12,34,567.5", want: "!not a number"},
		{typ: "float64", text: "1,249 000.5", want: "!not a number"},
		{typ: "float64", text: "\u22125.5", want: "-5.5"},
		{typ: "float64", text: "1,249.50-", want: "-1249.5"},
		{typ: "float64", text: "(1,249.50)", want: "-1249.5"},
		{typ: "float64", text: "(-5)", want: "!not a number"},
		{typ: "float64", text: "()", want: "!not a number"},
		{typ: "float64", text: "5 EUR", want: `!"5 EUR" is not a plain number; declare the column as string`},
		{typ: "float64", text: "$5", want: "!not a plain number"},
		{typ: "float64", text: "5%", want: "!not a plain number"},
		{typ: "float64", text: "many", want: `!"many" is not a number`},
		{typ: "float64", text: "#DIV/0!", want: "!is not a number"},
		{typ: "float64", text: "-inf", want: "-Inf"},
		{typ: "float64", text: "+", want: "!not a number"},
		{typ: "float64", text: "1e", want: "!not a plain number"},
		{typ: "float64", text: "0x1F", want: "!not a plain number"},
		{typ: "float64", text: "--5", want: "!not a number"},
		{typ: "float64", text: "1.5.2026", want: "!not a number"},

		{typ: "decimal(2)", text: "12.3", want: "12.30"},
		{typ: "decimal(2)", text: "1,249.50", want: "1249.50"},
		{typ: "decimal(2)", text: "(1,249.50)", want: "-1249.50"},
		{typ: "decimal(2)", text: "1.249,50", options: "decimal=,", want: "1249.50"},
		{typ: "decimal(2)", text: "1.249", options: "decimal=,", want: "1249.00"},
		{typ: "decimal(2)", text: "12,5", want: `!set decimal: ","`},
		{typ: "decimal(2)", text: "12.000", want: `!"12.000" is ambiguous`},
		{typ: "decimal(2)", text: "12.000", options: "decimal=.", want: "12.00"},
		{typ: "decimal(3)", text: "12.000", want: "12.000"},
		{typ: "decimal(2)", text: "12.3456", want: `!"12.3456" has more than 2 digits after the decimal point`},
		{typ: "decimal(2)", text: "12345678901234567.5", want: "!more than 18 digits"},
		{typ: "decimal(2)", text: "5 EUR", want: "!not a plain number"},
		{typ: "decimal(2)|null", text: "n/a", want: "null"},

		{typ: "bool", text: "TRUE", want: "true"},
		{typ: "bool", text: "t", want: "true"},
		{typ: "bool", text: "f", want: "false"},
		{typ: "bool", text: "1", want: "true"},
		{typ: "bool", text: " 0", want: "false"},
		{typ: "bool", text: "Yes", want: "true"},
		{typ: "bool", text: "no", want: "false"},
		{typ: "bool", text: "2", want: "!neither true nor false"},

		// What means null.
		{typ: "float64|null", text: "", want: "null"},
		{typ: "float64|null", text: `""`, want: "null"},
		{typ: "float64|null", text: "  ", want: "null"},
		{typ: "int64|null", text: "NA", want: "null"},
		{typ: "int64|null", text: `"NULL"`, want: "null"},
		{typ: "float64|null", text: "NaN", want: "null"},
		{typ: "timestamp|null", text: `\N`, want: "null"},
		{typ: "bool|null", text: "none", want: "null"},
		{typ: "int64", text: "NA", want: `!"NA" is null; declare it int64|null`},
		{typ: "int64|null", text: "-", want: "!not a number"},
		{typ: "int64|null", text: "-", options: "nulls=NA,-", want: "null"},
		{typ: "string|null", text: "NA", want: `"NA"`},
		{typ: "string|null", text: "NA", options: "nulls=NA,-", want: "null"},
		{typ: "string|null", text: `"NA"`, options: "nulls=NA,-", want: `"NA"`},
		{typ: "string|null", text: "", want: "null"},
		{typ: "string|null", text: `""`, want: `""`},
		{typ: "string", text: "", want: `""`},
		{typ: "string", text: " a ", want: `" a "`},

		{typ: "bytes", text: "aGk=", want: "6869"},
		{typ: "bytes", text: `\x6869`, want: "6869"},
		{typ: "bytes", text: `\x686`, want: "!not Base64"},
		{typ: "json", text: `"{""a"": 1}"`, want: `"{\"a\": 1}"`},
		{typ: "json", text: "{a}", want: `!"{a}": the value is not valid JSON`},
	}
	for _, test := range tests {
		options := []string{"delimiter=;"}
		if test.options != "" {
			options = append(options, test.options)
		}
		d := csvOf(t, schemaOf(t, "v: "+test.typ), options...)
		got := ""
		if err := d.Decode([]byte(test.text)); err != nil {
			got = "!" + err.Error()
		} else {
			got = rowsOf(d.Flush())[0]
		}
		if want, bad := strings.CutPrefix(test.want, "!"); got != test.want && !(bad && strings.HasPrefix(got, "!") && strings.Contains(got, want)) {
			t.Errorf("%q as %s with %q: %s, want %s", test.text, test.typ, test.options, got, test.want)
		}
	}
}
