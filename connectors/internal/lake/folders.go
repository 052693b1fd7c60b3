package lake

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// folderColumns are the declared columns that an object has in its key, as in day=2026-01-31/a.parquet.
type folderColumns struct {
	declared  *columnar.Schema
	inside    *columnar.Schema     // the others, which are read from the object
	constants []*columnar.Constant // by declared column; nil for those inside
	batch     columnar.Batch
}

func (p *sourcePlan) folderColumns(key string) (*folderColumns, error) {
	f := &folderColumns{declared: p.schema, inside: p.schema, constants: make([]*columnar.Constant, len(p.schema.Columns))}
	if p.changes { // a change names its columns itself
		return f, nil
	}
	values := folderValues(key)
	var inside []columnar.Column
	for i, c := range p.schema.Columns {
		at := slices.IndexFunc(values, func(v folderValue) bool { return v.name == c.Name })
		if at < 0 || c.Path() != nil {
			inside = append(inside, c)
			continue
		}
		value, err := values[at].parse(c, p.in.Format.Config)
		if err != nil {
			return nil, &connectors.SetupError{Problem: "the value in its folder's name does not fit: " + err.Error(), Fix: "declare the column string|null, or narrow the pattern"}
		}
		f.constants[i] = columnar.NewConstant(c.Type, func(b *columnar.Buffer) { b.AppendFrom(value, 0) })
	}
	var err error
	f.inside, err = columnar.NewSchema(inside...)
	return f, err
}

// parse reads the value as JSON would read that text, so both accept the same notations.
func (v folderValue) parse(c columnar.Column, format spec.Config) (arrow.Array, error) {
	schema, err := columnar.NewSchema(c)
	if err != nil {
		return nil, err
	}
	json, _ := codec.Lookup("json")
	d, err := json.NewDecoder(schema, nil, spec.Config{Values: map[string]spec.Value{"zone": format.Values["zone"]}})
	if err != nil {
		return nil, err
	}
	text := []byte("null")
	if !v.null && (v.value != "NULL" || c.Type.Kind == columnar.String) { // older DuckDB writes NULL
		text = jsonscan.AppendString(nil, []byte(v.value))
	}
	if err := d.Decode(fmt.Appendf(nil, "{%s:%s}", jsonscan.AppendString(nil, []byte(c.Name)), text)); err != nil {
		return nil, err
	}
	return d.Flush().Cols[0], nil
}

// complete adds the columns to a batch of those inside. The result is valid until the next call.
func (f *folderColumns) complete(b *columnar.Batch) *columnar.Batch {
	cols, inside := f.batch.Cols[:0], b.Cols
	for _, c := range f.constants {
		if c != nil {
			cols = append(cols, c.Array(b.Rows))
		} else {
			cols, inside = append(cols, inside[0]), inside[1:]
		}
	}
	f.batch = *b
	f.batch.Schema, f.batch.Cols = f.declared, cols
	return &f.batch
}
