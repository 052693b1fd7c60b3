package codec

import (
	_ "embed"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(jsonFormat("json", Text|Messages, "JSON objects.", jsonDoc))
	Register(jsonFormat("jsonl", Text, "JSON Lines, one object per line. The same as `json`.",
		"See `json`."))
}

//go:embed json.md
var jsonDoc string

func jsonFormat(name string, kinds Kind, summary, doc string) *Format {
	return &Format{
		Name: name, Kinds: kinds, Summary: summary, Doc: doc,
		Fields: []spec.Field{rowsField, timeFormatField, zoneField, decimalsField},
		Schema: needSchema(name),
		NewDecoder: func(schema *columnar.Schema, want []string, cfg spec.Config) (Decoder, error) {
			times, err := newTimeReader(cfg)
			if err != nil {
				return nil, err
			}
			d := newJSONDecoder(schema, want, times)
			d.base64Decimals = cfg.Values[decimalsField.Name].Text == "base64"
			d.literalsAsText = !notation.IsWatched(cfg) // such a value shows that a guessed type is wrong
			d.setWatch(notation.Watched(cfg))
			if rows := cfg.Values[rowsField.Name]; rows.Set {
				return newEnvelopeDecoder(d, rows)
			}
			return d, nil
		},
		NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
			if err := rejectReadOptions(cfg, rowsField.Name, zoneField.Name, decimalsField.Name); err != nil {
				return nil, err
			}
			e := newJSONEncoder(schema)
			switch v := cfg.Values[timeFormatField.Name]; {
			case v.Text == fit.Epoch:
				e.writeUnixTimes()
			case v.Set:
				return nil, spec.Errorf(v.Pos, "unknown-key", "a sink's time_format can only be epoch; for another notation, set the column to format_time(…)")
			}
			return e, nil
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
