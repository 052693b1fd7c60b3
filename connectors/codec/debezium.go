package codec

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	Register(&Format{
		Name:       "debezium",
		Summary:    "Changes of a database's table, as Debezium writes them in JSON.",
		Doc:        debeziumDoc,
		Fields:     []spec.Field{connectDecimalsField, datesField, timeFormatField, zoneField},
		Schema:     needSchema("debezium"),
		NewChanges: newDebeziumDecoder,
	})
}

const debeziumDoc = `The schema is that of the database's table, as far as the pipeline needs its columns. What arrives is the table itself, so the source needs
` + "`table: {key: id}`" + `, with the table's primary key. To see the changes as events instead, read the topic as ` + "`json`" + `, with a schema such as
` + "`{op: string, after: {id: int64, status: string}}`" + `.

The format reads full change events with ` + "`before`, `after` and `op`" + `, and the rows that the transformation ExtractNewRecordState makes of them, where
` + "`__deleted`" + ` marks deletes; both with or without their schema (` + "`schemas.enable`" + `). It does not read Avro, and MongoDB's events only after
ExtractNewDocumentState. A record without a value (a tombstone) deletes the row that its key names.

| in the database | column, if the feed has its schema | without its schema |
|---|---|---|
| date, time stamp | ` + "`timestamp`" + ` | ` + "`timestamp(ms)`, or `(us)` or `(ns)`" + ` if the connector sends those |
| numeric, decimal | any ` + "`decimal`, `int64` or `float64`" + ` that holds the values, or ` + "`string`" + ` for all digits | ` + "`decimal(2)`" + ` with the database's scale |
| arrays | a list such as ` + "`[string]`, or `json`" + ` | the same |
| json | ` + "`json`" + ` | the same |
| boolean, tinyint(1) | ` + "`bool`" + ` | the same |

**Times.** A date is midnight in ` + "`zone`" + `, and a time stamp without a zone is local time there. Set ` + "`zone: UTC`" + ` in the format if such columns hold UTC.
In the table's key, a time that the zone's clocks skip is an error row, because it would collide with a later one.
Without a schema every number counts as one of the two, also with ` + "`time_format: epoch`" + `, which only says that no number
outside ` + "`dates`" + ` is in days or in another unit than its column's. PostgreSQL's ` + "`infinity`" + ` is the last
microsecond of the year 9999, and ` + "`-infinity`" + ` the first of the year 1.

**Keys.** The table's key must have the fields of the records' keys. That includes ` + "`__dbz__physicalTableIdentifier`" + `, which topic routing adds when it
merges tables: declare it as a ` + "`string`" + `. A table without a primary key needs ` + "`REPLICA IDENTITY FULL`" + `; any unique columns can then be its key.

**Metadata.** A schema can also have the columns that ExtractNewRecordState adds on request, under the names that it gives them, also where the
whole event is read: ` + "`__op`" + `, and ` + "`__source_ts_ms: timestamp(ms)`" + `, the time of the change in the database, which is the right ` + "`event_time`" + `.

**Large values.** PostgreSQL leaves a large value out of an update that does not change it, and the table keeps the value that it has. If it has none,
the update is an error row: when it changes the primary key, when compaction or retention has removed the earlier record, or when a restarted
connector repeats it after the row's delete.
` + "`REPLICA IDENTITY FULL`" + ` avoids that. Leave ` + "`unavailable.value.placeholder`" + ` at its default.

**What a connector loses by default** cannot be seen in its feed:

| by default | remedy |
|---|---|
| A NULL arrives as the column's default value. | ` + "`value.converter.replace.null.with.default: false`" + `, and the same for ExtractNewRecordState |
| TRUNCATE is not sent, so the old rows stay. | ` + "`skipped.operations: none`" + ` makes it an error row; it cannot be ordered among the changes, so start again from a new snapshot |
| MySQL's ` + "`BIGINT UNSIGNED`" + ` wraps around: the largest arrives as -1. | ` + "`bigint.unsigned.handling.mode: precise`" + ` |
| NaN and infinities in a ` + "`numeric`" + ` arrive as null. | ` + "`decimal.handling.mode: string`, and the type `float64`" + ` |
| A large, unchanged ` + "`numeric`" + `, or array of floats, decimals, booleans, smallints or time stamps, arrives as null. | ` + "`REPLICA IDENTITY FULL`" + ` |`

// connectDecimalsField selects the decimal encoding for feeds without a schema.
var connectDecimalsField = spec.Field{Name: "decimals", Type: spec.Enum, Values: []string{"base64", "number"}, Default: "base64",
	Doc: "how text in a column of decimals is read, if the feed comes without its schema: `number` matches the connector's `decimal.handling.mode: string`. " +
		"Numbers without quotes, as in mode `double`, are read either way"}

// datesField settles what the size of a number otherwise suggests.
var datesField = spec.Field{Name: "dates", Type: spec.Names, Example: "[born, due]",
	Doc: "the columns that are dates in the database, if the feed comes without its schema. If omitted, every number that would be " +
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
	times.connect = true
	like := &jsonDecoder{connect: true, times: times, base64Decimals: cfg.Values[connectDecimalsField.Name].Text != "number"}
	return buildDebeziumDecoder(schema, want, key, dates, like)
}
