package codec

import (
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(&Format{
		Name:    "csv",
		Summary: "Comma-separated values, quoted according to RFC 4180.",
		Doc:     csvDoc,
		Fields: []spec.Field{
			{Name: "delimiter", Type: spec.String, Default: ",", Example: `"\t"`,
				Doc: "one ASCII character between fields. If this option is absent and a file's column names are separated by `;`, a tab or `|`, that delimiter is used"},
			{Name: "header", Type: spec.Boolean, Default: "true", Doc: "whether a file begins with a line of column names"},
			{Name: "missing_columns", Type: spec.Boolean, Default: "false",
				Doc: "whether a file can lack columns of the schema that can be null. They are null in its rows; without this option the file is refused"},
			{Name: "quotes", Type: spec.Boolean, Default: "true",
				Doc: "whether a field can be enclosed in double quotes. With `false` quotes are text, as in the dumps of databases with a tab between fields"},
			{Name: "decimal", Type: spec.Enum, Values: []string{".", ","}, Example: `","`,
				Doc: "the decimal separator; the other character can then separate thousands. Without it `1,249`, and `12.000` as an int64, are error rows, because they are ambiguous"},
			{Name: "nulls", Type: spec.Names, Example: `[NA, "-"]`,
				Doc: "values that mean null; in text columns, only when unquoted"},
			{Name: "comment", Type: spec.String, Example: `"#"`,
				Doc: "lines that begin with this text are skipped. One that goes on with `Fields:`, as in the W3C logs of IIS and CloudFront, has the column names"},
			{Name: "extra_field", Type: spec.Enum, Values: []string{firstField, lastField},
				Doc: "where each row has a field that the column names lack, and that is skipped: `first` for the row names of R, `last` if rows end in a delimiter"},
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
			if err := rejectReadOptions(cfg, "missing_columns", "quotes", "decimal", "nulls", "comment", "extra_field", timeFormatField.Name, zoneField.Name); err != nil {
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

const csvDoc = `A file begins with a line of column names unless ` + "`header: false`" + `. The columns of the schema are found by name in any order,
ignoring case, spaces and punctuation: ` + "`order_id`" + ` is also ` + "`Order ID`" + `. Members of objects have names such as ` + "`customer.id`" + `, and a list is its JSON text. If a name repeats, the first column wins. Other columns are skipped.
Titles and blank lines above that line are skipped, as are repeated headers in concatenated files. A file that
lacks a column of the schema is refused. Records of a topic have no such line; there, and without a header, the fields are the schema's
columns in order.

A field in double quotes can hold delimiters, line ends and doubled quotes; a quote within a field that does not begin with one is text. A
blank line is not a row, except in a file of one column that can be null: there it is a null. Nor is a line of delimiters alone, unless every
column can be empty. A row that does not fit is an error row, and an unclosed quote affects only its own line.

Values are read as programs, databases and spreadsheets write them:

| type | such as |
|---|---|
| numbers | ` + "`5`, `007`, `+5`, `.5`, `1e3`, `1,249.50`, `1 249`, and in accounting style `(5)` and `5-` for -5" + ` |
| ` + "`bool`" + ` | ` + "`true`, `t`, `yes`, `y`, `on`, `1`" + ` and their opposites, in upper or lower case |
| ` + "`timestamp`" + ` | as in ` + "[`json`](#json)" + ` |
| ` + "`bytes`" + ` | Base64, or hexadecimal digits after ` + "`\\x`" + ` |

An empty field is null if the column can be null, except that ` + "`\"\"`" + ` is the empty text. In columns of other types than text so are
` + "`NULL`, `NA`, `N/A`, `None`, `NaN` and `\\N`" + `. Amounts such as ` + "`5.00 EUR`" + ` are not numbers: declare the column as ` + "`string`" + ` and take the number
out, for instance with ` + "`float(replace(amount, \" EUR\", \"\"))`" + `.

A spreadsheet takes text that begins with ` + "`=`, `+`, `-`, `@`" + `, a tab or a line end for a formula: ` + "`=1+1`" + ` shows as 2, and ` + "`+49 30 1234`" + ` as
an error. If people open the file, set ` + "`formulas: escape`" + `, which writes ` + "`\"'=1+1\"`" + `; if programs read it, ` + "`formulas: keep`" + `. Columns of
numbers are never escaped.

` + "```yaml" + `
orders:
  file: orders.csv
  format: {csv: {decimal: ",", nulls: [NA, "-"], time_format: "02.01.2006"}}
  schema: {id: string, amount: float64|null, day: timestamp}
` + "```" + `

` + "```yaml" + `
report: {from: totals, file: totals.csv, format: {csv: {formulas: escape}}}
` + "```"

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
		csvSyntax: csvSyntax{delimiter: v.Text[0], quotes: !given || quotes.Bool},
		fixed:     v.Set, header: cfg.Get("header").Bool, lacks: cfg.Values["missing_columns"].Bool,
		comment: cfg.Values["comment"].Text, extra: cfg.Values["extra_field"].Text, formulas: cfg.Values["formulas"].Text,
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
