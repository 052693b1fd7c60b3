package avro

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The reasons why a branch leaves a value to the others.
var (
	errRounded   = errors.New("a float would round the number")
	errOtherType = errors.New("the object names another record")
)

// put encodes a part of a row.
type put func(dst []byte, cols []arrow.Array, row int) ([]byte, error)

// writer matches columns with a schema, be it derived from them or someone else's.
type writer struct {
	schema *columnar.Schema
	clock  calendar.Clock
	framed bool // payloads are those of a registry
}

func newWriter(schema *columnar.Schema, cfg spec.Config) (registered.Writer, error) {
	w := &writer{schema: schema, clock: calendar.NewClock(registered.Zone(cfg)), framed: !cfg.Values["file"].Set}
	if err := refuseCompression(cfg); err != nil || !registered.Derives(cfg) {
		return w, err
	}
	return w, checkNames(schema, cfg.Pos)
}

// Derive implements registered.Writer.
func (w *writer) Derive(name string, earlier []*codec.Schema) (string, error) {
	if len(earlier) > 0 {
		latest := earlier[len(earlier)-1]
		if parsed, err := avroschema.Parse(latest.Text, latest.Imports); err == nil { // an invalid one has nothing to keep
			return w.evolve(name, latest.Text, parsed.Root)
		}
	}
	return derive(w.schema, name)
}

// Plan implements registered.Writer.
func (w *writer) Plan(s *codec.Schema) (registered.Encode, error) {
	t, err := parse(s)
	if err != nil {
		return nil, err
	}
	encode, err := w.part(w.schema, top(w.schema, t), t)
	bare := w.framed && t.Kind == avroschema.Bytes
	return func(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
		out, err := encode(dst, b.Cols, int(row))
		if bare && err == nil {
			out = withoutLength(out, len(dst))
		}
		return out, err
	}, err
}

// branch is a choice of a type that can hold values of a column or object.
type branch struct {
	typ   *avroschema.Type
	index []byte // empty outside of a union
	put   put
}

// part plans the writing of a column or object as t.
func (w *writer) part(schema *columnar.Schema, e columnar.Entry, t *avroschema.Type) (put, error) {
	if e.Column >= 0 && schema.Columns[e.Column].Type.Kind == columnar.JSON && !embedsJSON(t) {
		return jsonPut(e.Column, t), nil
	}
	branches, err := w.branches(schema, e, t)
	if err != nil {
		return nil, err
	}
	columns, null := rows.ColumnsIn(e), indexOf(t, avroschema.Null)
	if e.Column < 0 && (null < 0 || len(columns) == 0) {
		columns = nil // the object is never null, though its members may be
	}
	selector := selectorOf(schema, e.Entries)
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
		if columns != nil && rows.AllNull(cols, columns, row) {
			if null < 0 {
				return dst, cannotHold(t, "null")
			}
			return appendLong(dst, null), nil
		}
		out, err := putBranch(dst, branches, cols, row)
		if err == errOtherType {
			err = cannotHold(t, "a "+fit.Short([]byte(cols[selector].ValueStr(row)))+" with these columns")
		}
		return out, err
	}, nil
}

// putBranch writes a value as the first branch that holds it. Named types differ in meaning, so only one of them may.
func putBranch(dst []byte, branches []branch, cols []arrow.Array, row int) (out []byte, err error) {
	for i, b := range branches {
		var failure error
		if out, failure = b.put(append(dst, b.index...), cols, row); failure != nil {
			if err == nil || failure != errOtherType {
				err = failure
			}
			continue
		}
		for _, rival := range branches[i+1:] {
			if b.typ.Name == "" || rival.typ.Name == "" {
				continue
			}
			if _, failure := rival.put(out, cols, row); failure == nil {
				return dst, ambiguous(b.typ, rival.typ, nameAdvice(b.typ))
			}
		}
		return out, nil
	}
	return dst, err
}

// selectorOf returns the column among an object's members that names its record, or -1.
func selectorOf(schema *columnar.Schema, members []columnar.Entry) int {
	for _, m := range members {
		if m.Name == codec.TypeColumn && m.Column >= 0 && schema.Columns[m.Column].Type.Kind == columnar.String {
			return m.Column
		}
	}
	return -1
}

// branches returns the choices of t that suit an entry, first those that read back as its own type.
func (w *writer) branches(schema *columnar.Schema, e columnar.Entry, t *avroschema.Type) ([]branch, error) {
	var own, others []branch
	var reason error
	for i, c := range t.Choices() {
		b := branch{typ: c}
		var err error
		if t.Kind == avroschema.Union {
			b.index = appendLong(nil, i)
		}
		switch {
		case e.Column < 0 && c.Kind == avroschema.Record:
			b.put, err = w.record(schema, e.Entries, c)
		case e.Column >= 0:
			b.put, err = w.column(e.Column, schema.Columns[e.Column].Type, c)
		}
		if b.put != nil && c.Kind == avroschema.Float && choice(t, avroschema.Double) != nil && schema.Columns[e.Column].Type.Kind == columnar.Float64 {
			b.put = onlyExact(e.Column, b.put)
		}
		switch {
		case b.put == nil || err != nil:
			reason = cmp.Or(reason, err)
		case e.Column >= 0 && !readsAs(c, schema.Columns[e.Column].Type.Kind):
			others = append(others, b)
		default:
			own = append(own, b)
		}
	}
	switch {
	case own != nil || others != nil:
		return append(own, others...), nil
	case reason != nil:
		return nil, reason
	case e.Column < 0:
		return nil, cannotHold(t, "an object")
	}
	return nil, cannotHold(t, "values of "+schema.Columns[e.Column].Type.Values())
}

// readsAs reports whether a kind of column is natural for t. A date suits timestamps too.
func readsAs(t *avroschema.Type, k columnar.Kind) bool {
	return columnType(t).Kind == k || k == columnar.Timestamp && isTime(t)
}

// onlyExact leaves the numbers that a float would round to the double beside it.
func onlyExact(column int, float put) put {
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
		if x := cols[column].(*array.Float64).Value(row); float64(float32(x)) != x {
			return dst, errRounded
		}
		return float(dst, cols, row)
	}
}

// record plans the fields of t. Each field needs a member, a default or null. Each member needs a field, except in
// an object that names its record: there the members of the other records must be null.
func (w *writer) record(schema *columnar.Schema, members []columnar.Entry, t *avroschema.Type) (put, error) {
	puts, names := make([]put, len(t.Fields)), make([]string, len(t.Fields))
	selector, short := selectorOf(schema, members), t.ShortName()
	if t.Field(codec.TypeColumn) != nil {
		selector = -1
	}
	var foreign []int
	for _, m := range members {
		i := slices.Index(t.Fields, t.Field(m.Name))
		switch {
		case selector >= 0 && m.Column == selector:
			continue
		case selector >= 0 && i < 0 && rows.Nullable(schema, m):
			foreign = append(foreign, rows.ColumnsIn(m)...)
			continue
		case i < 0:
			return nil, fmt.Errorf("%s has no field %s", t, m.Name)
		case puts[i] != nil:
			return nil, fmt.Errorf("the columns %s and %s are the same field", names[i], m.Name)
		}
		var err error
		if puts[i], err = w.part(schema, m, t.Fields[i].Type); err != nil {
			return nil, fmt.Errorf("column %s: %w", m.Name, err)
		}
		names[i] = m.Name
	}
	for i, f := range t.Fields {
		absent := f.Default
		if null := indexOf(f.Type, avroschema.Null); absent == nil && null >= 0 && f.Type.Kind == avroschema.Union {
			absent = appendLong(nil, null)
		}
		switch {
		case puts[i] != nil:
		case absent == nil:
			return nil, fmt.Errorf("field %s has neither a column nor a default", f.Name)
		default:
			puts[i] = func(dst []byte, _ []arrow.Array, _ int) ([]byte, error) { return append(dst, absent...), nil }
		}
	}
	return func(dst []byte, cols []arrow.Array, row int) (_ []byte, err error) {
		if selector >= 0 && cols[selector].IsValid(row) {
			if name := cols[selector].(*array.String).Value(row); name != t.Name && name != short {
				return dst, errOtherType
			}
		}
		for _, i := range foreign {
			if cols[i].IsValid(row) {
				return dst, fmt.Errorf("%s has no field for column %s, which is not null", t, schema.Columns[i].Name)
			}
		}
		for i, put := range puts {
			if dst, err = put(dst, cols, row); err != nil {
				return dst, fmt.Errorf("column %s: %w", names[i], err)
			}
		}
		return dst, nil
	}, nil
}

// column plans the values of column i that are not null. It returns nil if t holds none of them.
func (w *writer) column(i int, declared columnar.Type, t *avroschema.Type) (put, error) {
	isInteger, isReal := t.Kind == avroschema.Int || t.Kind == avroschema.Long, t.Kind == avroschema.Float || t.Kind == avroschema.Double
	isBytes := t.Kind == avroschema.Bytes || t.Kind == avroschema.Fixed
	switch k := declared.Kind; {
	case k == columnar.Bool && t.Kind == avroschema.Boolean:
		return each(i, func(dst []byte, a *array.Boolean, row int) ([]byte, error) {
			return appendBoolean(dst, a.Value(row)), nil
		}), nil
	case k == columnar.Int64 && (isInteger || isReal || isDecimal(t)):
		return each(i, func(dst []byte, a *array.Int64, row int) ([]byte, error) { return appendInteger(dst, t, a.Value(row)) }), nil
	case k == columnar.Float64 && isReal:
		return each(i, func(dst []byte, a *array.Float64, row int) ([]byte, error) { return appendReal(dst, t, a.Value(row)) }), nil
	case k == columnar.Decimal && isDecimal(t):
		return each(i, func(dst []byte, a *array.Decimal64, row int) ([]byte, error) {
			return appendUnits(dst, t, int64(a.Value(row)), declared.Scale)
		}), nil
	case k == columnar.Timestamp && isInteger:
		return each(i, func(dst []byte, a *array.Timestamp, row int) ([]byte, error) {
			return appendTime(dst, t, int64(a.Value(row)), declared.Unit, &w.clock)
		}), nil
	case k == columnar.Date && (isInteger && !isTimeOfDay(t) || t.Kind == avroschema.String && t.Logical == ""):
		return each(i, func(dst []byte, a *array.Date64, row int) ([]byte, error) {
			return appendDate(dst, t, int64(a.Value(row)), &w.clock)
		}), nil
	case k == columnar.String && (t.Kind == avroschema.Enum || isBytes), (k == columnar.String || k == columnar.JSON) && t.Kind == avroschema.String:
		return each(i, func(dst []byte, a *array.String, row int) ([]byte, error) { return appendText(dst, t, a.Value(row)) }), nil
	case k == columnar.Bytes && isBytes:
		return each(i, func(dst []byte, a *array.Binary, row int) ([]byte, error) { return appendBytes(dst, t, a.Value(row)) }), nil
	case k == columnar.List:
		if kind, elem := collection(declared); t.Kind == kind {
			return w.list(i, elem, t)
		}
	}
	return nil, nil
}

// each makes a put of a function for one type of array.
func each[A arrow.Array](column int, f func(dst []byte, a A, row int) ([]byte, error)) put {
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) { return f(dst, cols[column].(A), row) }
}

func (w *writer) list(column int, elem *columnar.Schema, t *avroschema.Type) (put, error) {
	item, err := w.part(elem, rows.Element(elem), t.Elem)
	values := item
	if t.Kind == avroschema.Map {
		item = func(dst []byte, entries []arrow.Array, i int) ([]byte, error) {
			return values(appendSized(dst, scalar.Text(entries[0].(*array.String).Value(i))), entries[1:], i)
		}
	}
	var bound *array.List // arrays are immutable, so its elements are looked up once
	var elems []arrow.Array
	return each(column, func(dst []byte, a *array.List, row int) ([]byte, error) {
		if a != bound {
			bound, elems = a, columnar.Elements(a)
		}
		from, to := a.ValueOffsets(row)
		return appendItems(dst, int(to-from), func(dst []byte, i int) ([]byte, error) { return item(dst, elems, int(from)+i) })
	}), err
}

// jsonPut writes a json column as a map, a union or any other type that its values may have.
func jsonPut(column int, t *avroschema.Type) put {
	return each(column, func(dst []byte, a *array.String, row int) ([]byte, error) {
		text := "null"
		if !a.IsNull(row) {
			text = a.Value(row)
		}
		return appendFromJSON(dst, t, scalar.Text(text))
	})
}
