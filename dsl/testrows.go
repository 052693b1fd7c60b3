package dsl

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Test values are decoded as JSON whatever the node's format, so tests can express any value.

// rows reads a list of rows of a source or sink.
func (r *testReader) rows(d *draft, list *tree) Rows {
	rows := Rows{Node: d.Node, Pos: list.pos}
	columns := make([]testColumn, 0)
	schema := d.Schema
	deletes := d.tableOp != nil || d.takesTombstones()
	if schema != nil {
		schema = d.ChangeSchema()
		if deletes {
			schema = withChange(schema)
		}
		for _, c := range schema.Columns {
			c.Type.Nullable = c.Type.Nullable || d.forwards() // as in a tombstone
			columns = append(columns, testColumn{Column: c, values: columnar.NewBuffer(c.Type, len(list.items))})
		}
	}
	for _, item := range rowsIn(d, list) {
		if item.shape != isMapping {
			r.errorf(item.pos, "type", "a row is a mapping from columns to values, not %s", item.shape)
			continue
		}
		row := TestRow{Pos: item.pos}
		if schema != nil { // otherwise an error is already reported
			r.members(d, schema, columns, &row, item, "")
		}
		if d.Table != nil || deletes {
			r.change(&row, &columns[0], len(rows.Each)+1)
		}
		r.fillUndeclared(columns, &row, len(rows.Each)+1)
		r.fill(d, columns, len(rows.Each)+1)
		rows.Each = append(rows.Each, row)
	}
	rows.Batch = &columnar.Batch{Schema: schema, Rows: len(rows.Each)}
	if deletes && schema != d.Schema {
		for i := range rows.Each {
			rows.Batch.Back = append(rows.Batch.Back, columns[0].text(i) == connectors.ChangeDelete)
		}
		rows.Batch.Schema, columns = d.Schema, columns[1:]
	}
	for _, c := range columns {
		rows.Batch.Cols = append(rows.Batch.Cols, c.values.Array())
	}
	return rows
}

// rowsIn returns the items of a list of rows. If a source's records can be arrays, an array stands for its elements.
func rowsIn(d *draft, list *tree) (items []*tree) {
	for _, item := range list.items {
		if item.shape == isList && d.Kind == Source && d.Format.Config.Values["rows"].Text == "." {
			items = append(items, item.items...)
		} else {
			items = append(items, item)
		}
	}
	return items
}

// takesTombstones reports whether a test can mark the rows of a stream's source with `change`.
func (d *draft) takesTombstones() bool {
	return d.Kind == Source && d.Forwards != nil && d.Schema.Index(connectors.ChangeColumn) < 0
}

// change defaults and validates the `change` column of a table's nth row.
func (r *testReader) change(row *TestRow, c *testColumn, n int) {
	if c.Name != connectors.ChangeColumn {
		return
	}
	if c.values.Len() < n {
		c.values.AppendString(connectors.ChangeSet)
		row.Named, row.Values = append(row.Named, 0), append(row.Values, row.Pos)
	}
	if text := c.text(n - 1); text != connectors.ChangeSet && text != connectors.ChangeDelete {
		r.testErrorf(row.Pos, "change must be %s or %s, not %q", connectors.ChangeSet, connectors.ChangeDelete, text)
	}
}

// members reads the values of a row, or of the object in it whose columns begin with prefix.
func (r *testReader) members(d *draft, schema *columnar.Schema, columns []testColumn, row *TestRow, t *tree, prefix string) {
	for _, m := range t.entries {
		name := prefix + m.key
		i := schema.Index(name)
		if i < 0 && m.value.shape == isMapping && isObject(schema, name) {
			row.objects = append(row.objects, name+".")
			r.members(d, schema, columns, row, m.value, name+".")
			continue
		}
		if i < 0 && m.value.shape == isNull && isObject(schema, name) {
			r.nullObject(schema, columns, row, m.value, name)
			continue
		}
		if i < 0 && isObject(schema, name) {
			r.errorf(m.value.pos, "type", "%s is an object, so it takes a mapping, not %s", name, m.value.shape)
			continue
		}
		if i < 0 {
			r.otherMember(d, schema, row, t, prefix, m)
			continue
		}
		if d.EventTime != nil && name == d.EventTime.Column {
			r.errorf(m.pos, "test-value", "%s computes its column %s from event_time", d.Name, name).Hint = "remove it; if it is the time of arrival, a step with advance sets it"
			continue
		}
		if err := r.read(&columns[i], m.value); err != nil {
			r.testErrorf(m.value.pos, "%s: %s", name, err)
		}
		row.Named, row.Values = append(row.Named, i), append(row.Values, m.value.pos)
	}
}

// nullObject reads the null t as the value of every member of an object.
func (r *testReader) nullObject(schema *columnar.Schema, columns []testColumn, row *TestRow, t *tree, name string) {
	if row.nullObjects == nil {
		row.nullObjects = map[spec.Pos]string{}
	}
	row.nullObjects[t.pos] = name
	for _, i := range schema.Find(name) {
		if !columns[i].Type.Nullable {
			r.testErrorf(t.pos, "%s cannot be null, because its member %s cannot", name, columns[i].Name)
			return
		}
		columns[i].values.AppendNull()
		row.Named, row.Values = append(row.Named, i), append(row.Values, t.pos)
	}
}

// isObject reports whether s has an object with that name.
func isObject(s *columnar.Schema, name string) bool {
	return slices.ContainsFunc(s.Columns, func(c columnar.Column) bool { return c.Path() != nil && strings.HasPrefix(c.Name, name+".") })
}

// fill pads omitted columns to n values with null or zero. Event time repeats the previous row's.
func (r *testReader) fill(d *draft, columns []testColumn, n int) {
	tombstone := d.takesTombstones() && columns[0].text(n-1) == connectors.ChangeDelete
	for _, c := range columns {
		if tombstone && d.Source.Schema.Index(c.Name) >= 0 {
			c.values.Truncate(n - 1)
			c.values.AppendNull()
			continue
		}
		isTime := d.EventTime != nil && c.Name == d.EventTime.Field
		switch {
		case c.values.Len() == n:
		case isTime:
			c.values.AppendInt64(r.times[d.Node])
		case c.Type.Nullable:
			c.values.AppendNull()
		default:
			c.values.AppendZero()
		}
		if isTime && c.Type.Kind == columnar.Timestamp {
			r.times[d.Node] = c.values.I64[n-1]
		}
	}
}

// testColumn is a column of a test's rows.
type testColumn struct {
	columnar.Column
	values *columnar.Buffer
	decode codec.Decoder // decodes this column alone; created on first use
}

// text returns value i of a string column.
func (c *testColumn) text(i int) string {
	return string(c.values.Data[c.values.Off[i]:c.values.Off[i+1]])
}

// read appends a value. On error the column is unchanged.
func (r *testReader) read(c *testColumn, t *tree) error {
	if c.decode == nil {
		schema, err := columnar.NewSchema(columnar.Column{Name: "value", Type: c.Type})
		if err != nil {
			return err
		}
		format, _ := codec.Lookup("json")
		if c.decode, err = format.NewDecoder(schema, nil, r.config(format.Fields, nil, t.pos, "")); err != nil {
			return err
		}
	}
	value := appendJSON(nil, t, c.Type, "")
	if err := c.decode.Decode(fmt.Appendf(nil, `{"value":%s}`, value)); err != nil {
		if t.shape == isNull {
			return errors.New("this column cannot be null")
		}
		return errors.New(strings.TrimPrefix(err.Error(), "field value: "))
	}
	c.values.AppendFrom(c.decode.Flush().Cols[0], 0)
	return nil
}

// elementType returns the type of a list's elements if they are not objects, and otherwise typ.
func elementType(typ columnar.Type) columnar.Type {
	if typ.Kind == columnar.List && typ.Elem.Plain() {
		return typ.Elem.Columns[0].Type
	}
	return typ
}

// appendJSON appends t as JSON. Scalars become strings, which every column kind accepts,
// except in a json column, where they keep their type. Inside a list element, typ is the
// list's type and prefix is the path so far, such as "customer.".
func appendJSON(dst []byte, t *tree, typ columnar.Type, prefix string) []byte {
	switch t.shape {
	case isScalar:
		if typ.Kind == columnar.JSON && t.plain && json.Valid([]byte(t.text)) {
			return append(dst, t.text...)
		}
		text, _ := json.Marshal(t.text)
		return append(dst, text...)
	case isList:
		dst = append(dst, '[')
		for i, item := range t.items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendJSON(dst, item, elementType(typ), "")
		}
		return append(dst, ']')
	case isMapping:
		dst = append(dst, '{')
		for i, m := range t.entries {
			if i > 0 {
				dst = append(dst, ',')
			}
			key, _ := json.Marshal(m.key)
			dst = append(append(dst, key...), ':')
			switch name := prefix + m.key; {
			case typ.Map != nil:
				dst = appendJSON(dst, m.value, elementType(columnar.ListOf(typ.Map)), "")
			case typ.Kind == columnar.List && typ.Elem.Index(name) >= 0:
				dst = appendJSON(dst, m.value, typ.Elem.Columns[typ.Elem.Index(name)].Type, "")
			case typ.Kind == columnar.List && !isObject(typ.Elem, name): // undeclared
				dst = appendJSON(dst, m.value, columnar.Type{Kind: columnar.JSON}, "")
			default:
				dst = appendJSON(dst, m.value, typ, name+".")
			}
		}
		return append(dst, '}')
	}
	return append(dst, "null"...)
}
