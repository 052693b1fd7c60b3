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
		Fields:     []spec.Field{connectDecimalsField},
		Schema:     needSchema("debezium"),
		NewChanges: newDebeziumDecoder,
	})
}

const debeziumDoc = `The schema is that of the database's table, as far as the pipeline needs its columns. What arrives is the table itself, so the source needs
` + "`table: {key: id}`" + `, with the table's primary key. To see the changes as events instead, read the topic as ` + "`json`" + `, with a schema such as
` + "`{op: string, after: {id: int64, status: string}}`" + `.

The format reads full change events with ` + "`before`, `after` and `op`" + `, and the rows that the transformation ExtractNewRecordState makes of it, where
` + "`__deleted`" + ` marks deletes; both with or without their schema (` + "`schemas.enable`" + `). A record without a value (a tombstone) deletes the row that its key
names. An emptied table (TRUNCATE) is an error row, since its order among the other changes is not known.

| in the database | column |
|---|---|
| date, time stamp with or without zone | ` + "`timestamp(ms)`, or `(us)` or `(ns)`" + ` if the connector sends those. If the feed has a schema, any unit works |
| numeric, decimal | ` + "`decimal(2)`" + ` with the database's scale, or any scale if the feed has a schema |
| json, arrays | ` + "`json`" + ` |
| boolean, tinyint(1) | ` + "`bool`" + ` |

Besides the table's columns a schema can have those that ExtractNewRecordState adds on request, under the names that it gives them, also where the
whole event is read: ` + "`__op`" + `, and ` + "`__source_ts_ms: timestamp(ms)`" + `, the time of the change in the database, which is the right ` + "`event_time`" + `.

A large value that PostgreSQL leaves out of an update, because it has not changed, is an error row: set ` + "`REPLICA IDENTITY FULL`" + ` for that table, or leave
the column out.`

// connectDecimalsField selects the decimal encoding for feeds without a schema.
var connectDecimalsField = spec.Field{Name: "decimals", Type: spec.Enum, Values: []string{"base64", "number"}, Default: "base64",
	Doc: "how text in a column of decimals is read, if the feed comes without its schema: `number` matches the connector's `decimal.handling.mode: string`. " +
		"Numbers without quotes, as in mode `double`, are read either way"}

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
	like := &jsonDecoder{connect: true, times: timeReader{days: true}, base64Decimals: cfg.Values[connectDecimalsField.Name].Text != "number"}
	return buildDebeziumDecoder(schema, want, key, like)
}
