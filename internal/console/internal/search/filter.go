package search

import (
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// maxTimestampMs is the end of the year 9999.
const maxTimestampMs = 253_402_300_799_999

// maxWork bounds what a filter may do for one record, since that cannot be interrupted. It lets a
// pattern of sixty characters search a megabyte, and the worst pattern run for about a second.
const maxWork = 1 << 26

// field is a column that a filter can read, and the way to get it from a record.
type field struct {
	column columnar.Column
	add    func(to *columnar.Buffer, partition int32, r *entry)
}

// fields are named as in a topic source's record setting. What a record lacks, or has in another
// format, is null: topics with mixed contents can be searched too. key, value and text are JSON
// if the record names a schema, except for a key that is a string.
var fields = []field{
	{column("key", columnar.String), addKey},
	{column("key_bytes", columnar.Bytes), func(b *columnar.Buffer, _ int32, r *entry) { addIf(b, r.Key, true) }},
	{column("value", columnar.JSON), func(b *columnar.Buffer, _ int32, r *entry) { addIf(b, r.value.text, json.Valid(r.value.text)) }},
	{column("text", columnar.String), func(b *columnar.Buffer, _ int32, r *entry) { addIf(b, r.value.text, utf8.Valid(r.value.text)) }},
	{column("value_bytes", columnar.Bytes), func(b *columnar.Buffer, _ int32, r *entry) { addIf(b, r.Value, true) }},
	{column("partition", columnar.Int64), func(b *columnar.Buffer, p int32, _ *entry) { b.AppendInt64(int64(p)) }},
	{column("offset", columnar.Int64), func(b *columnar.Buffer, _ int32, r *entry) { b.AppendInt64(r.Offset) }},
	{column("time", columnar.Timestamp), addTime},
}

// Filter is a condition on records, in the expression language of pipelines. It is not safe
// for concurrent use.
type Filter struct {
	eval    *expr.Eval
	schema  *columnar.Schema
	fields  []field
	buffers []*columnar.Buffer // nil for the fields that the condition does not read
	batch   columnar.Batch
	rows    []int32
}

// NewFilter compiles a condition. An error in its text is an *expr.Error.
func NewFilter(text string) (*Filter, error) {
	f := &Filter{fields: slices.Clone(fields)}
	for _, name := range expr.Members(text, "headers") {
		f.fields = append(f.fields, headerField(name))
	}
	var columns []columnar.Column
	for _, field := range f.fields {
		columns = append(columns, field.column)
	}
	var err error
	if f.schema, err = columnar.NewSchema(columns...); err != nil {
		return nil, err
	}
	program, err := expr.Compile(text, f.schema, expr.Options{Want: columnar.Bool, MaxWork: maxWork, UntypedJSON: true})
	if err != nil {
		if e, ok := err.(*expr.Error); ok && e.Rule == "unknown-column" {
			e.Hint = "use value.NAME for a JSON field, or key, text, headers.NAME, time, partition or offset"
		}
		return nil, err
	}
	f.eval, f.buffers = program.New(), make([]*columnar.Buffer, len(columns))
	f.batch = columnar.Batch{Schema: f.schema, Cols: make([]arrow.Array, len(columns)), Sel: []int32{0}}
	for _, name := range program.Columns() {
		i := f.schema.Index(name)
		f.buffers[i] = columnar.NewBuffer(columns[i].Type, 0)
	}
	return f, nil
}

// load makes records the ones that matches refers to.
func (f *Filter) load(partition int32, records []entry) {
	batch := &f.batch
	batch.Rows = len(records)
	for i, field := range f.fields {
		b := f.buffers[i]
		if b == nil {
			continue
		}
		b.Reset(field.column.Type)
		for j := range records {
			field.add(b, partition, &records[j])
		}
		batch.Cols[i] = b.Array()
	}
}

// matches reports whether the condition holds for the i-th record that was loaded.
func (f *Filter) matches(i int) (bool, error) {
	f.batch.Sel[0] = int32(i)
	rows, failed, err := f.eval.Filter(&f.batch, f.rows)
	if err != nil {
		return false, err
	}
	f.rows = rows
	return len(rows) > 0, failed.Get(int32(i))
}

func column(name string, kind columnar.Kind) columnar.Column {
	return columnar.Column{Name: name, Type: columnar.Type{Kind: kind, Nullable: true}}
}

// headerField reads the last header of a name.
func headerField(name string) field {
	text := columnar.Type{Kind: columnar.String, Nullable: true}
	return field{columnar.Member(text, "headers", name), func(b *columnar.Buffer, _ int32, r *entry) {
		var value []byte
		for h := r.Headers(); h.Next(); {
			if string(h.Key) == name {
				value = h.Value
			}
		}
		addIf(b, value, utf8.Valid(value))
	}}
}

func addIf(b *columnar.Buffer, value []byte, valid bool) {
	if value == nil || !valid {
		b.AppendNull()
		return
	}
	b.AppendBytes(value)
}

func addKey(b *columnar.Buffer, _ int32, r *entry) {
	text := r.keyText()
	addIf(b, text, utf8.Valid(text))
}

func addTime(b *columnar.Buffer, _ int32, r *entry) {
	if r.Timestamp < 0 || r.Timestamp > maxTimestampMs {
		b.AppendNull()
		return
	}
	b.AppendInt64(r.Timestamp * 1000)
}
