package expr_test

import (
	"fmt"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// TestConversionsReadAsColumns: a value that a timestamp column took failed in timestamp(text), so it
// could not be read from inside a json column.
func TestConversionsReadAsColumns(t *testing.T) {
	zone, err := calendar.Zone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		typ, call string
		texts     []string
	}{
		{"timestamp", "timestamp(%s)", []string{"2026-05-06 07:08:09", "2026-05-06", "2026-05-06T07:08", "2026-05-06 07:08:09+02", "2026/5/6", "20260506",
			"20260506T070809Z", "20260506070809", "1778051289000", " 2026-05-06 ", "infinity", "2026-03-29 02:30", "06/05/2026", "1778051289", "soon"}},
		{"int64", "int(%s)", []string{"007", "+5", " 5 ", "5.0", "1e3", "1,249,000", "(5)", "1,249", "5.5", "5 EUR"}},
		{"float64", "float(%s)", []string{"05.10", ".5", "1,249.50", "5-", "-Infinity", "12,5", "$5"}},
		{"decimal(2)", "decimal(%s, 2)", []string{"05.10", "+5.", "1'249.5", "1,249", "many"}},
		{"bool", "bool(%s)", []string{"true", "TRUE", "f", "0", " yes", "off", "2"}},
	} {
		for _, text := range test.texts {
			decode := func(format, typ, row string) (*columnar.Batch, string) {
				schema, err := columnar.ParseSchema("v: " + typ)
				if err != nil {
					t.Fatal(err)
				}
				f, _ := codec.Lookup(format)
				options := map[string]spec.Value{}
				for _, field := range f.Fields {
					options[field.Name] = spec.Value{Text: field.Default, Zone: zone}
				}
				options["delimiter"] = spec.Value{Text: ";"}
				d, err := f.NewDecoder(schema, nil, spec.Config{Values: options})
				if err != nil {
					t.Fatal(err)
				}
				err = d.Decode(fmt.Appendf(nil, row, text))
				b := d.Flush()
				return b, shown(b.Cols[0], err != nil)
			}
			_, want := decode("csv", test.typ, "%s")
			if _, got := decode("json", test.typ, `{"v":%q}`); got != want {
				t.Errorf("%q as %s is %s in JSON and %s in CSV", text, test.typ, got, want)
			}
			for _, from := range []string{"string", "json"} {
				b, _ := decode("json", from, `{"v":%q}`)
				p, err := expr.Compile(fmt.Sprintf(test.call, "v"), b.Schema, expr.Options{Zone: zone})
				if err != nil {
					t.Fatal(err)
				}
				values, faults, err := p.New().Run(b)
				if got := shown(values, err != nil || faults.Len() > 0); got != want {
					t.Errorf("%s of the %s %q is %s, but %s in CSV", p.Text(), from, text, got, want)
				}
			}
		}
	}
}

func shown(values arrow.Array, failed bool) string {
	if failed {
		return "an error"
	}
	return values.ValueStr(0)
}
