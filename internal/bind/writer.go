package bind

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// RawWriter collects Go values as columns. It belongs to one goroutine.
type RawWriter struct {
	layout  *Layout
	buffers []*columnar.Buffer
	arrays  []arrow.Array
	rows    int
}

// Writer returns an empty writer.
func (l *Layout) Writer() *RawWriter {
	w := &RawWriter{layout: l}
	for _, c := range l.schema.Columns {
		w.buffers = append(w.buffers, columnar.NewBuffer(c.Type, 0))
	}
	return w
}

// Append adds the value at src as a row. If a column cannot hold its field, it adds nothing.
func (w *RawWriter) Append(src unsafe.Pointer) error {
	if err := w.layout.AppendTo(w.buffers, src); err != nil {
		return err
	}
	w.rows++
	return nil
}

// AppendZero adds a row of nulls and zeros, as for one that is not selected.
func (w *RawWriter) AppendZero() {
	for _, b := range w.buffers {
		if b.Type.Nullable {
			b.AppendNull()
		} else {
			b.AppendZero()
		}
	}
	w.rows++
}

// Len returns the number of rows.
func (w *RawWriter) Len() int { return w.rows }

// Truncate drops the rows from n on.
func (w *RawWriter) Truncate(n int) {
	for _, b := range w.buffers {
		b.Truncate(n)
	}
	w.rows = min(w.rows, n)
}

// Reset drops all rows and keeps the memory.
func (w *RawWriter) Reset() { w.Truncate(0) }

// Buffers returns the columns, to be read.
func (w *RawWriter) Buffers() []*columnar.Buffer { return w.buffers }

// Arrays returns the columns. They are valid until the writer changes.
func (w *RawWriter) Arrays() []arrow.Array {
	w.arrays = w.arrays[:0]
	for _, b := range w.buffers {
		w.arrays = append(w.arrays, b.Array())
	}
	return w.arrays
}

// AppendTo is like a Writer's Append, for buffers of the caller that have the types of Schema. A decimal may have another scale.
func (l *Layout) AppendTo(buffers []*columnar.Buffer, src unsafe.Pointer) error {
	for i := range l.fields {
		if err := l.fields[i].appendTo(buffers[i], src); err != nil {
			for _, b := range buffers[:i] {
				b.Truncate(b.Len() - 1)
			}
			return err
		}
	}
	return nil
}

// The times that every format can write: the years 0 to 9999.
const firstSecond, lastSecond = -62167219200, 253402300799

// maxBytes keeps the offsets of a column, which have 32 bits, from overflowing.
const maxBytes = math.MaxInt32 / 2

func (f *field) appendTo(b *columnar.Buffer, src unsafe.Pointer) error {
	if f.via != nil {
		if f.via[0].required && *f.via[0].in(src) == nil {
			return fmt.Errorf("the row is a nil *%s", f.via[0].typ)
		}
		if src = follow(f.via, src); src == nil {
			b.AppendNull()
			return nil
		}
	}
	p := unsafe.Add(src, f.offset)
	if f.pointer {
		if p = *(*unsafe.Pointer)(p); p == nil {
			b.AppendNull()
			return nil
		}
	}
	if f.conversion != nil {
		return f.appendConverted(b, p)
	}
	switch f.column.Type.Kind {
	case columnar.Int64:
		v := f.integer.load(p)
		if v < 0 && !f.integer.signed {
			return f.where.errorf("%d does not fit int64", uint64(v))
		}
		b.AppendInt64(v)
	case columnar.Float64:
		if f.integer.size == 8 {
			b.AppendFloat64(*(*float64)(p))
		} else {
			b.AppendFloat64(float64(*(*float32)(p)))
		}
	case columnar.Bool:
		b.AppendBool(*(*bool)(p))
	case columnar.Timestamp:
		micros, err := microsOf(*(*time.Time)(p))
		if err != nil {
			return f.where.errorf("%w", err)
		}
		b.AppendInt64(micros)
	case columnar.Date:
		date, err := (*Date)(p).inColumn()
		if err != nil {
			return f.where.errorf("%w", err)
		}
		b.AppendInt64(date)
	case columnar.Decimal:
		units, err := (*Decimal)(p).unitsAt(b.Type.Scale)
		if err != nil {
			return f.where.errorf("%w", err)
		}
		b.AppendInt64(units)
	case columnar.List:
		return f.appendList(b, f.loadList(p))
	default:
		if err := appendText(b, *(*string)(p)); err != nil { // a slice of bytes begins like a string
			return f.where.errorf("%w", err)
		}
	}
	return nil
}

func (f *field) appendConverted(b *columnar.Buffer, p unsafe.Pointer) error {
	v, err := f.conversion.get(p)
	switch {
	case err != nil:
	case f.conversion.kind == columnar.Timestamp:
		b.AppendInt64(v.Int)
	default:
		err = appendText(b, v.Text)
	}
	if err != nil {
		return f.where.errorf("%w", err)
	}
	return nil
}

func microsOf(t time.Time) (int64, error) {
	if s := t.Unix(); s < firstSecond || s > lastSecond {
		return 0, fmt.Errorf("the year %d is not between 0 and 9999", t.Year())
	}
	return t.UnixMicro(), nil
}

func appendText(b *columnar.Buffer, text string) error {
	if len(text) > maxBytes-len(b.Data) {
		return fmt.Errorf("with these %d bytes the column has more than 1 GiB in one batch", len(text))
	}
	switch text, err := checkText(b.Type.Kind, text); {
	case err != nil:
		return err
	case b.Type.Kind == columnar.JSON && text == "":
		b.AppendZero()
	default:
		b.AppendString(text)
	}
	return nil
}

// checkText returns text as a column of the kind holds it.
func checkText(kind columnar.Kind, text string) (string, error) {
	if kind != columnar.Bytes && !utf8.ValidString(text) {
		return "", errors.New("the text is not UTF-8; use []byte for other data")
	}
	if kind != columnar.JSON || text == "" {
		return text, nil
	}
	var line bytes.Buffer
	if err := json.Compact(&line, []byte(text)); err != nil {
		return "", fmt.Errorf("the text is not JSON: %w", err)
	}
	return line.String(), nil
}

// appendList writes a nil slice as an empty list: in Go it rarely means anything else.
func (f *field) appendList(b *columnar.Buffer, s slice) error {
	size := f.list.Elem().Size()
	for i := range s.len {
		if err := f.elem.AppendTo(b.Elems, s.at(i, size)); err != nil {
			for _, e := range b.Elems {
				e.Truncate(e.Len() - i)
			}
			return err
		}
	}
	b.AppendList()
	return nil
}
