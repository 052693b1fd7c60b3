package codec

import (
	_ "embed"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(&Format{
		Name:       "debezium",
		Kinds:      Text | Messages,
		Summary:    "Changes of a database's table, as Debezium writes them in JSON or Avro.",
		Doc:        debeziumDoc,
		Fields:     []spec.Field{encodingField, connectDecimalsField, datesField, timeFormatField, zoneField},
		Schema:     needSchema("debezium"),
		NewChanges: newDebeziumDecoder,
	})
}

//go:embed debezium.md
var debeziumDoc string

// connectDecimalsField selects the decimal encoding for feeds without a schema.
var connectDecimalsField = spec.Field{Name: "decimals", Type: spec.Enum, Values: []string{"base64", "number"}, Default: "base64",
	Doc: "how text in a column of decimals is read, if the feed comes without its schema: `number` matches the connector's `decimal.handling.mode: string`. " +
		"Numbers without quotes, as in mode `double`, are read either way"}

// datesField settles what the size of a number otherwise suggests.
var datesField = spec.Field{Name: "dates", Type: spec.Names, Example: "[born, due]",
	Doc: "the `timestamp` columns that are dates in the database, if the feed comes without its schema. If omitted, every number that would be " +
		"a time in the first 49 minutes of 1970 in milliseconds is read as days"}

// newDebeziumDecoder implements Format.NewChanges.
func newDebeziumDecoder(schema *columnar.Schema, want, key []string, cfg spec.Config) (ChangeDecoder, error) {
	if key == nil {
		e := spec.Errorf(cfg.Pos, "table-missing", "format debezium reads a table's changes, but the source is not declared as a table")
		e.Hint = "add table: {key: id}, with the primary key; to see each change as an event, use format: json with schema: {op: string, after: {...}}"
		return nil, e
	}
	if schema.Index(deletedMark) >= 0 {
		e := spec.Errorf(cfg.Pos, "schema", "%s marks deleted rows, which a table does not contain", deletedMark)
		e.Hint = "leave it out of the schema"
		return nil, e
	}
	var dates []string
	if v := cfg.Values[datesField.Name]; v.Set {
		dates = []string{}
		for _, name := range v.Names {
			if schema.Index(name.Text) < 0 {
				e := spec.Errorf(name.Pos, "unknown-column", "the schema has no column %q", name.Text)
				e.Hint = spec.DidYouMean(name.Text, schema.Names())
				return nil, e
			}
			dates = append(dates, name.Text)
		}
	}
	times, err := newTimeReader(cfg)
	if err != nil {
		return nil, err
	}
	times.numbers.Debezium = true
	like := &jsonDecoder{connect: true, times: times, base64Decimals: cfg.Values[connectDecimalsField.Name].Text != "number"}
	d, err := buildDebeziumDecoder(schema, want, key, dates, like)
	if err == nil {
		watch := notation.Watch{Unseen: notation.Watched(cfg).Unseen}
		d.row.setWatch(watch)
		d.flat.setWatch(watch)
	}
	if encoding := cfg.Values[encodingField.Name]; err == nil && encoding.Text == "avro" {
		return newAvroFeed(d, schema, key, encoding.Pos)
	}
	return d, err
}
