package codec

import (
	_ "embed"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(&Format{
		Name:    "csv",
		Kinds:   Text | Messages,
		Summary: "Comma-separated values, quoted according to RFC 4180.",
		Doc:     csvDoc,
		Fields: []spec.Field{
			{Name: "delimiter", Type: spec.String, Default: ",", Example: `"\t"`,
				Doc: "one ASCII character between fields. If this option is absent and a file's column names are separated by `;`, a tab or `|`, that delimiter is used"},
			{Name: "header", Type: spec.Boolean, Default: "true", Doc: "whether a file begins with a line of column names"},
			{Name: "missing_columns", Type: spec.Boolean, Default: "false",
				Doc: "whether a file can lack columns of the schema that can be null. They are null in its rows; without this option the file is refused"},
			{Name: "null_padding", Type: spec.Boolean, Default: "false",
				Doc: "whether a row can end early. The fields that it lacks are then empty; without this option it is an error row"},
			{Name: "quotes", Type: spec.Boolean, Default: "true",
				Doc: "whether a field can be enclosed in double quotes. With `false` quotes are text, as in the dumps of databases with a tab between fields"},
			{Name: "decimal", Type: spec.Enum, Values: []string{".", ","}, Example: `","`,
				Doc: "the decimal separator; the other character can then separate thousands. Without it `1,249`, and `12.000` as an int64, are error rows, because they are ambiguous"},
			{Name: "nulls", Type: spec.Names, Example: `[NA, "-"]`,
				Doc: "values that mean null; in text columns, only when unquoted"},
			{Name: "comment", Type: spec.String, Example: `"#"`,
				Doc: "lines that begin with this text are skipped. One that goes on with `Fields:`, as in the W3C logs of IIS and CloudFront, has the column names"},
			{Name: "extra_field", Type: spec.Enum, Values: []string{firstField, lastField},
				Doc: "where each row has a field that the column names lack: `first` for the row names of R, `last` if rows end in a delimiter"},
			timeFormatField, zoneField,
			{Name: "formulas", Type: spec.Enum, Values: []string{escapeFormulas, keepFormulas},
				Doc: "for sinks: whether to put an apostrophe before text that a spreadsheet would take for a formula. Without it the text is kept, and the first such field draws a warning"},
		},
		Schema: func(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error) {
			if _, err := newCSVOptions(cfg); err != nil {
				return nil, err
			}
			return needSchema("csv")(declared, cfg)
		},
		NewDecoder: func(schema *columnar.Schema, want []string, cfg spec.Config) (Decoder, error) {
			if v := cfg.Values["formulas"]; v.Set {
				return nil, spec.Errorf(v.Pos, "unknown-key", "formulas applies only to sinks, not to sources")
			}
			o, err := newCSVOptions(cfg)
			if err != nil {
				return nil, err
			}
			return newCSVDecoder(schema, want, o), nil
		},
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
			if err := rejectReadOptions(cfg, "missing_columns", "null_padding", "quotes", "decimal", "nulls", "comment", "extra_field", timeFormatField.Name, zoneField.Name); err != nil {
				return nil, err
			}
			o, err := newCSVOptions(cfg)
			if err != nil {
				return nil, err
			}
			return newCSVEncoder(schema, o), nil
		},
	})
}

//go:embed csv.md
var csvDoc string

// The values of the option extra_field.
const (
	firstField = "first"
	lastField  = "last"
)

type csvOptions struct {
	csvSyntax
	fixed  bool // the delimiter was set explicitly, so it is not detected
	header bool
	lacks  bool // a file can lack columns
	values textValues
	watch  notation.Watch

	comment  string // "" if there are no comments
	extra    string // firstField, lastField or ""
	formulas string // escapeFormulas, keepFormulas or ""
}

func newCSVOptions(cfg spec.Config) (o csvOptions, err error) {
	v := cfg.Get("delimiter")
	if len(v.Text) != 1 || v.Text[0] >= utf8.RuneSelf || strings.ContainsAny(v.Text, "\"\r\n") {
		e := spec.Errorf(v.Pos, "type-mismatch", "delimiter is %q; it must be one ASCII character, not a quote or line end", v.Text)
		if v.Text == `\t` {
			e.Hint = `write a tab in double quotes: "\t"`
		}
		return o, e
	}
	quotes, given := cfg.Values["quotes"]
	o = csvOptions{
		csvSyntax: csvSyntax{delimiter: v.Text[0], quotes: !given || quotes.Bool, pads: cfg.Values["null_padding"].Bool},
		fixed:     v.Set, header: cfg.Get("header").Bool, lacks: cfg.Values["missing_columns"].Bool,
		comment: cfg.Values["comment"].Text, extra: cfg.Values["extra_field"].Text, formulas: cfg.Values["formulas"].Text,
		watch: notation.Watched(cfg),
	}
	if decimal := cfg.Values["decimal"].Text; decimal != "" {
		o.values.decimal = decimal[0]
	}
	for _, null := range cfg.Values["nulls"].Names {
		o.values.nulls = append(o.values.nulls, null.Text)
	}
	o.values.times, err = newTimeReader(cfg)
	return o, err
}

// rejectReadOptions returns an error if a sink sets any of the named source-only options.
func rejectReadOptions(cfg spec.Config, names ...string) error {
	for _, name := range names {
		if v := cfg.Values[name]; v.Set {
			return spec.Errorf(v.Pos, "unknown-key", "%s applies only to sources, not to sinks", name)
		}
	}
	return nil
}
