package dsl

import "github.com/millrace/millrace/operators/columnar"

// ErrorSchema is the schema of every error port:
//
//	node    string              the node at which the row failed
//	cause   string              why
//	source  string|null         the source node that read the row
//	split   string|null         its split, for a topic "topic/partition"
//	offset  int64|null          its position in the split
//	time    timestamp(us)|null  the row's event time, else its record's timestamp
//	key     bytes|null          the record's key
//	raw     bytes|null          the record's bytes
//	row     json|null           the row as it reached the node, if it had decoded
//
// source, split and offset are null after a keyed operator, where a row has no
// single origin. key and raw are null where the record is not known. row holds the columns that the
// pipeline reads.
var ErrorSchema = errorSchema()

// errorColumns are the columns of ErrorSchema with their documentation.
var errorColumns = []struct {
	name string
	typ  columnar.Type
	doc  string
}{
	{"node", columnar.Type{Kind: columnar.String}, "The component at which the row failed."},
	{"cause", columnar.Type{Kind: columnar.String}, "The error message."},
	{"source", columnar.Type{Kind: columnar.String, Nullable: true}, "The source that read the row; null after a keyed operator, where a row has no single origin."},
	{"split", columnar.Type{Kind: columnar.String, Nullable: true}, "The source split; for a topic, `topic/partition`."},
	{"offset", columnar.Type{Kind: columnar.Int64, Nullable: true}, "The row's position in the split; for a file, the line number."},
	{"time", columnar.Type{Kind: columnar.Timestamp, Unit: columnar.Microsecond, Nullable: true}, "The row's event time, or the time of its record if it has none."},
	{"key", columnar.Type{Kind: columnar.Bytes, Nullable: true}, "The key of a topic's record; null where `raw` is."},
	{"raw", columnar.Type{Kind: columnar.Bytes, Nullable: true}, "The whole record as it was read, whichever component the row failed at; null if the row has no single record, or that [cannot be read again](../guide/pipelines.md#errors)."},
	{"row", columnar.Type{Kind: columnar.JSON, Nullable: true}, "The row as it reached the component, if it had decoded; it has the columns that the pipeline reads."},
}

func errorSchema() *columnar.Schema {
	columns := make([]columnar.Column, len(errorColumns))
	for i, c := range errorColumns {
		columns[i] = columnar.Column{Name: c.name, Type: c.typ}
	}
	s, err := columnar.NewSchema(columns...)
	if err != nil { // duplicate name in errorColumns
		panic(err)
	}
	return s
}
