package codec

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(jsonFormat("json", "JSON objects.", jsonDoc))
	Register(jsonFormat("jsonl", "JSON Lines, one object per line. The same as `json`.",
		"See `json`."))
}

const jsonDoc = `A row is an object. Each column of the schema is one of its fields, and objects of the schema are objects in it; other fields are
skipped. A field that is absent or ` + "`null`" + ` is null, and an error row if its column cannot be null. Names are case-sensitive; you get a warning if the
rows seem to have a column under another name. A file can hold an object per line, objects over several lines, or arrays of
objects: each object is a row. A record of a topic is one row, so it holds one object.

If each object, in a file or a topic, is an envelope such as ` + "`{\"device\": \"a\", \"readings\": [{…}, {…}]}`" + `, set ` + "`rows: readings`" + `.
The schema then describes an element of the list, which is a row with its own event time. Other members of the envelope are declared as
` + "`envelope: {device: string}`" + `. An envelope holds at most a million rows, and in a file it must fit into ` + "`max_line`" + `.

Numbers are exact: an int64 out of range or with a fraction is an error row, and so is a decimal with more digits than its type has.
Numbers and booleans can be quoted. Strings must be UTF-8, and bytes are Base64. A column of type ` + "`json`" + ` keeps the text
of its value, whatever that is, up to 1024 levels deep.

A time is a number in the column's unit, or text with the year first: ` + "`2026-01-31T10:00:00.5Z`, `2026-01-31 10:00:00+01`, `2026-01-31 10:00`" + `,
` + "`2026-01-31`, `20260131T100000Z`" + `. Without a zone it is in that of the format, else in the pipeline's. Numbers such as 20260131 and 20260131100000 are dates too;
202601311000, which can be milliseconds of 1976, needs ` + "`time_format`" + `. A date with the day
or the month first, such as 04/03/2026, needs ` + "`time_format`" + `. Seconds in a column of milliseconds would be times of January 1970: such a number is an
error row that names the unit, unless ` + "`time_format: epoch`" + ` says that it is right.

If a field appears twice, the first wins. The whole document is checked, but fields that no operator reads only for matching
brackets and quotes, so adding a column to the schema can turn a row into an error row.

Rows are written with their columns in order, times as RFC 3339 in UTC, decimals with all their digits, as in 12.30, floats as the
shortest text that reads back the same. NaN and infinities have no notation in JSON: such a row is an error row.`

func jsonFormat(name, summary, doc string) *Format {
	return &Format{
		Name: name, Summary: summary, Doc: doc,
		Fields: []spec.Field{rowsField, timeFormatField, zoneField, decimalsField},
		Schema: needSchema(name),
		NewDecoder: func(schema *columnar.Schema, want []string, cfg spec.Config) (Decoder, error) {
			times, err := newTimeReader(cfg)
			if err != nil {
				return nil, err
			}
			d := newJSONDecoder(schema, want, times)
			d.base64Decimals = cfg.Values[decimalsField.Name].Text == "base64"
			if rows := cfg.Values[rowsField.Name]; rows.Set {
				return newEnvelopeDecoder(d, rows)
			}
			return d, nil
		},
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
			if err := rejectReadOptions(cfg, rowsField.Name, timeFormatField.Name, zoneField.Name, decimalsField.Name); err != nil {
				return nil, err
			}
			return newJSONEncoder(schema), nil
		},
	}
}

// needSchema returns the Format.Schema function of a format that requires a declared schema.
func needSchema(format string) func(*columnar.Schema, spec.Config) (*columnar.Schema, error) {
	return func(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error) {
		if declared == nil || len(declared.Columns) == 0 {
			e := spec.Errorf(cfg.Pos, "schema-missing", "format %s needs a schema", format)
			e.Hint = "add schema: {column: type, …}"
			return nil, e
		}
		return declared, nil
	}
}
