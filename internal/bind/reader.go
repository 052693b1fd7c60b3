package bind

import (
	"bytes"
	"fmt"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// RawMatch is a Layout whose fields have been found in a schema.
type RawMatch struct {
	sources  []source
	warnings []string
}

// source is a field with the column that it reads.
type source struct {
	field
	index int
	from  columnar.Column
	elems *RawMatch
}

// Match finds the column of each field by name; a single value takes the only column. The error is for users.
func (l *Layout) Match(input *columnar.Schema) (*RawMatch, error) {
	if l.single && len(input.Columns) != 1 {
		return nil, fmt.Errorf("%s takes one column, not %s; use a struct", l.fields[0].typ, input)
	}
	m := &RawMatch{warnings: l.ReadWarnings(input)}
	for _, f := range l.fields {
		s := source{field: f}
		if !l.single {
			s.index, _ = findColumn(input, nil, f.path)
		}
		if s.index < 0 {
			hint := spec.DidYouMean(f.column.Name, input.Names())
			return nil, fmt.Errorf("the field %s needs a column %q%s", f.where.text, f.column.Name, strings.TrimSuffix("; "+hint, "; "))
		}
		s.from = input.Columns[s.index]
		if err := s.check(); err != nil {
			return nil, err
		}
		m.sources = append(m.sources, s)
		if s.elems != nil {
			m.warnings = append(m.warnings, s.elems.warnings...)
		}
	}
	return m, nil
}

func (s *source) check() (err error) {
	got, want := s.from.Type, s.column.Type.Kind
	switch {
	case got.Kind == columnar.List && want == columnar.List && got.Elem.Plain() == s.elem.single && (got.Map != nil || s.column.Type.Map == nil):
		if s.elems, err = s.elem.Match(got.Elem); err != nil {
			return s.wrap(err)
		}
	case got.Kind == want && want != columnar.List:
	case got.Kind == columnar.Int64 && (want == columnar.Float64 || want == columnar.Decimal):
	case got.Kind == columnar.Decimal && want == columnar.Float64:
	case got.Kind == columnar.String && enumByName(s.typ) != nil:
		s.conversion = enumByName(s.typ)
	default:
		return fmt.Errorf("%s is %s, which does not fit %s", s.subject(), got, s.target())
	}
	return nil
}

func (s *source) subject() string {
	if s.from.Name == "" {
		return "an element"
	}
	return fmt.Sprintf("column %q", s.from.Name)
}

func (s *source) target() string {
	if s.where.depth == 0 || s.where.text == "" {
		return "Go's " + s.typ.String()
	}
	return fmt.Sprintf("the %s of %s", s.typ, s.where.text)
}

func (s *source) wrap(err error) error { return fmt.Errorf("in %s, %w", s.subject(), err) }

// Columns lists the columns that are read.
func (m *RawMatch) Columns() []string {
	names := make([]string, len(m.sources))
	for i, s := range m.sources {
		names[i] = s.from.Name
	}
	return names
}

// Reader returns a reader for one goroutine.
func (m *RawMatch) Reader() *RawReader {
	r := &RawReader{columns: make([]columnReader, len(m.sources))}
	for i := range m.sources {
		c := &r.columns[i]
		c.source = m.sources[i]
		c.least, c.greatest = c.integer.bounds()
		c.structs = slabsOf(c.via)
		if c.pointer {
			c.slab = newSlab(c.typ)
		}
		if c.elems != nil {
			c.elements = c.elems.Reader()
		}
	}
	return r
}

// RawReader copies rows into Go values, which share no memory with the batch.
type RawReader struct{ columns []columnReader }

type columnReader struct {
	source
	least, greatest int64
	slab            slab
	structs         []slab // by link
	elements        *RawReader

	array  arrow.Array
	nulls  bool
	ints   []int64
	floats []float64
}

// Reset moves to the columns of another batch, in the order of the matched schema.
func (r *RawReader) Reset(cols []arrow.Array) {
	for i := range r.columns {
		c := &r.columns[i]
		c.array = cols[c.index]
		c.nulls = c.array.NullN() > 0
		switch a := c.array.(type) {
		case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
			c.ints = columnar.Int64s(a)
		case *array.Float64:
			c.floats = a.Float64Values()
		case *array.List:
			c.elements.Reset(columnar.Elements(a))
		}
	}
}

// Read sets every bound field of the value at dst. It fails if a field cannot hold its value.
func (r *RawReader) Read(row int, dst unsafe.Pointer) error {
	for i := range r.columns {
		c := &r.columns[i]
		base := dst
		if c.via != nil {
			if base = r.open(i, row, dst); base == nil {
				continue
			}
		}
		p := unsafe.Add(base, c.offset)
		if c.nulls && c.array.IsNull(row) {
			if !c.storeNull(p) {
				return fmt.Errorf("%s is null, which does not fit %s; %s", c.subject(), c.target(), c.where.nullRemedy())
			}
			continue
		}
		if c.pointer {
			value := c.slab.next()
			*(*unsafe.Pointer)(p), p = value, value
		}
		if err := c.read(row, p); err != nil {
			return err
		}
	}
	return nil
}

func (c *columnReader) read(row int, p unsafe.Pointer) error {
	if c.conversion != nil {
		return c.convert(row, p)
	}
	switch c.column.Type.Kind {
	case columnar.Int64:
		v := c.ints[row]
		if v < c.least || v > c.greatest {
			return fmt.Errorf("%s is %d, which does not fit %s", c.subject(), v, c.target())
		}
		c.integer.store(p, v)
	case columnar.Float64:
		if v := c.float(row); !c.storeFloat(p, v) {
			return fmt.Errorf("%s is %v, which does not fit %s", c.subject(), v, c.target())
		}
	case columnar.Bool:
		*(*bool)(p) = c.array.(*array.Boolean).Value(row)
	case columnar.Timestamp:
		*(*time.Time)(p) = time.UnixMicro(c.ints[row]).UTC()
	case columnar.Date:
		*(*Date)(p) = Date(c.ints[row] / columnar.MillisPerDay)
	case columnar.Decimal:
		*(*Decimal)(p) = Decimal{c.ints[row], c.from.Type.Scale}
	case columnar.String:
		*(*string)(p) = strings.Clone(c.array.(*array.String).Value(row))
	case columnar.JSON:
		*(*[]byte)(p) = []byte(c.array.(*array.String).Value(row))
	case columnar.Bytes:
		*(*[]byte)(p) = bytes.Clone(c.array.(*array.Binary).Value(row))
	case columnar.List:
		return c.readList(row, p)
	}
	return nil
}

func (c *columnReader) convert(row int, p unsafe.Pointer) error {
	var v Scalar
	switch a := c.array.(type) {
	case *array.String:
		v.Text = a.Value(row)
	case *array.Binary:
		v.Text = a.ValueString(row)
	default:
		v.Int = c.ints[row]
	}
	if err := c.conversion.set(p, v); err != nil {
		return fmt.Errorf("%s does not fit %s: %w", c.subject(), c.target(), err)
	}
	return nil
}

func (c *columnReader) float(row int) float64 {
	switch c.from.Type.Kind {
	case columnar.Int64:
		return float64(c.ints[row])
	case columnar.Decimal:
		return columnar.DecimalToFloat(c.ints[row], c.from.Type.Scale)
	}
	return c.floats[row]
}

func (c *columnReader) readList(row int, p unsafe.Pointer) error {
	from, to := c.array.(*array.List).ValueOffsets(row)
	s, size := makeSlice(c.list, int(to-from)), c.list.Elem().Size()
	for i := range s.len {
		if err := c.elements.Read(int(from)+i, s.at(i, size)); err != nil {
			return c.wrap(err)
		}
	}
	c.storeList(p, s)
	return nil
}
