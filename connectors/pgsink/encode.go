package pgsink

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/operators/columnar"
)

// escapes maps each byte that needs a backslash to the byte that follows it.
type escapes [256]byte

var (
	copyEscapes    = &escapes{'\\': '\\', '\t': 't', '\n': 'n', '\r': 'r'}
	elementEscapes = &escapes{'\\': '\\', '"': '"'}
)

// apply escapes text[from:] in place.
func (e *escapes) apply(text []byte, from int) []byte {
	extra := 0
	for _, c := range text[from:] {
		if e[c] != 0 {
			extra++
		}
	}
	i := len(text) - 1
	for text = append(text, make([]byte, extra)...); extra > 0; i-- {
		if c := text[i]; e[c] == 0 {
			text[i+extra] = c
		} else {
			text[i+extra-1], text[i+extra] = '\\', e[c]
			extra--
		}
	}
	return text
}

// encoder writes rows in the text format of COPY. Unlike the binary format, that suits every type of
// column, such as an enum or one of an extension.
type encoder struct {
	fields   []field
	staged   bool  // the rows go to stageTable
	nullKeys bool  // see takesNullKeys
	changes  int64 // rows so far
}

type field struct {
	*flat.Values
	column  *pg.Column
	key     bool
	escaped bool // its text can hold any byte
	render  sqlsink.Renderer
}

// newEncoder returns a SetupError for each column that the table lacks or cannot take.
func (t *target) newEncoder(table *pg.Table) (*encoder, error) {
	e := &encoder{staged: t.Upserts()}
	var faults []error
	for _, c := range t.Rows.Columns {
		f := field{Values: flat.NewValues(c.Type), column: table.Column(c.Name), key: c.Key, escaped: needsEscapes(c.Type)}
		alter := "ALTER TABLE " + t.Table.SQL()
		name := pg.Ident(c.Name)
		typ := typeName(c.Type)
		if f.column == nil {
			faults = append(faults, sqlsink.Fault(fmt.Sprintf("%s ADD COLUMN %s %s;", alter, name, typ), "%s has no column %s", t.Table, name))
		} else if f.column.Generated {
			faults = append(faults, sqlsink.Fault(fmt.Sprintf("remove it from the rows, or run: %s ALTER COLUMN %s DROP EXPRESSION;", alter, name), "the column %s of %s is generated", name, t.Table))
		} else if f.render = rendererOf(f.Values, *f.column, t.Zone); f.render == nil {
			if f.column.Type == pg.Timestamptz && strings.HasPrefix(typ, "date") { // in another zone, midnight is on another day
				alter = "SET TIME ZONE " + pg.Literal(t.Zone.String()) + "; " + alter
			}
			faults = append(faults, sqlsink.Fault(fmt.Sprintf("%s ALTER COLUMN %s TYPE %s USING %s;", alter, name, typ, conversion(*f.column, c.Type)),
				"the column %s of %s is %s, which does not take values of %s", name, t.Table, f.column.TypeName, c.Type.Values()))
		} else if c.Key && (f.column.Type == pg.Timestamp || f.column.Type == pg.Date) && c.Type.Kind == columnar.Timestamp {
			f.render = t.withoutRepeatedTimes(f)
		} else if t.removesNULs && !c.Key {
			f.removeNULs()
		}
		e.fields = append(e.fields, f)
	}
	return e, errors.Join(faults...)
}

func needsEscapes(t columnar.Type) bool {
	return t.Nested() || t.Kind == columnar.String || t.Kind == columnar.Bytes
}

func (e *encoder) bind(b *columnar.Batch) {
	for i, f := range e.fields {
		f.Bind(b.Cols[i])
	}
}

// Encode appends a row's line. After an error dst is as it was.
func (e *encoder) Encode(dst []byte, row int, deleted bool) (_ []byte, err error) {
	begin := len(dst)
	for i := range e.fields {
		f := &e.fields[i]
		if deleted && !f.key {
			dst = append(dst, `\N`...)
		} else if dst, err = f.encode(dst, row, e.nullKeys); err != nil {
			return dst[:begin], fmt.Errorf("column %s (%s): %w", f.column.Name, f.column.TypeName, err)
		}
		dst = append(dst, '\t')
	}
	if !e.staged {
		return append(dst[:len(dst)-1], '\n'), nil
	}
	e.changes++
	dst = append(strconv.AppendInt(dst, e.changes, 10), '\t')
	return append(appendBool(dst, deleted), '\n'), nil
}

// Key returns the key's part of a line.
func (e *encoder) Key(line []byte) string {
	var key []byte
	for i := range e.fields {
		end := bytes.IndexByte(line, '\t') + 1
		if e.fields[i].key {
			key = append(key, line[:end]...)
		}
		line = line[end:]
	}
	return string(key)
}

func (f *field) encode(dst []byte, row int, nullKeys bool) ([]byte, error) {
	switch {
	case !f.Null(row):
	case f.key && !nullKeys:
		return dst, sqlsink.ErrNullKey
	case f.column.NotNull:
		return dst, sqlsink.ErrNull
	default:
		return append(dst, `\N`...), nil
	}
	text, err := f.render(dst, row)
	if err == nil && f.escaped {
		text = copyEscapes.apply(text, len(dst))
	}
	return text, err
}
