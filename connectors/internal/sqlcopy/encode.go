package sqlcopy

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	null = "NULL"
	// hashBytes is how much of a line's SHA-256 is its hash. Hashes are stored, so the cells of a value must never change.
	hashBytes = 16
)

// field renders a column of the source.
type field struct {
	*flat.Values
	index  int
	name   string
	render sqlsink.Renderer
}

func newField(d Dialect, source *dbcopy.Table, index int) field {
	c := source.Columns[index]
	values := flat.NewValues(c.Type)
	return field{values, index, c.Name, d.Renderer(source, index, values)}
}

// bind returns a field of an event's rows.
func bind(d Dialect, e dbcopy.Event, index int) field {
	f := newField(d, e.Table, index)
	f.Bind(e.Rows.Cols[index])
	return f
}

// literal returns null with an error.
func (f field) literal(d Dialect, row int) (string, error) {
	cell, err := f.render(nil, row)
	if err != nil {
		return null, sqlsink.Fault(generalFix, "column %s: %v", dbcopy.Display(f.name), err)
	}
	return d.Literal(cell), nil
}

// encoder turns the rows of one definition into lines for one table.
type encoder struct {
	source  *dbcopy.Table
	fields  []field  // the key first
	columns []Column // of the fields, and then of the hash

	hash   field // without a key
	hashes *columnar.Buffer
}

// line locates a row in a text.
type line struct {
	begin, keyEnd, end int
	deleted            bool   // it has only the key, or the hash
	omitted            string // empty, or a byte for each field: 1 if the line lacks it
}

func newEncoder(d Dialect, source *dbcopy.Table, t *table) *encoder {
	e := &encoder{source: source}
	order, hashed := slices.Clone(source.Key), withHash(source)
	for i := range hashed.Columns {
		if !slices.Contains(source.Key, i) {
			order = append(order, i)
		}
	}
	for _, i := range order {
		c := t.column(hashed.Columns[i].ID)
		if c == nil { // dropped later in the delivery
			continue
		}
		e.columns = append(e.columns, c.Column)
		if c.ID == hashID {
			e.hash, e.hashes = newField(d, hashed, i), columnar.NewBuffer(hashColumn.Type, 1)
		} else {
			e.fields = append(e.fields, newField(d, hashed, i))
		}
	}
	return e
}

func (e *encoder) bind(b *columnar.Batch) {
	for _, f := range e.fields {
		f.Bind(b.Cols[f.index])
	}
}

// encode appends a row of the bound batch.
func (e *encoder) encode(text []byte, b *columnar.Batch, row int) (_ []byte, l line, err error) {
	l = line{begin: len(text), deleted: b.Back != nil && b.Back[row]}
	fields, keys := e.fields, len(e.source.Key)
	if l.deleted && keys > 0 {
		fields = fields[:keys]
	} else if len(b.Unchanged) > 0 {
		l.omitted = e.omitted(b.Unchanged.Of(int32(row)))
	}
	for i := range fields {
		if l.omitted != "" && l.omitted[i] == 1 {
			continue
		}
		if text, err = fields[i].render(text, row); err != nil {
			return nil, l, sqlsink.Fault(generalFix, "column %s%s: %v", dbcopy.Display(fields[i].name), e.describeKey(b, row), err)
		}
		if i < keys {
			l.keyEnd = len(text)
		}
		text = append(text, '\t')
	}
	if keys > 0 {
		text = text[:len(text)-1]
	} else {
		text, err = e.appendHash(text, l)
	}
	l.end = len(text)
	return text, l, err
}

func (e *encoder) omitted(cells columnar.Cells) string {
	if len(cells) == 0 {
		return ""
	}
	mask := make([]byte, len(e.fields))
	for i, f := range e.fields {
		if slices.ContainsFunc(cells, func(c columnar.Cell) bool { return int(c.Column) == f.index }) {
			mask[i] = 1
		}
	}
	return string(mask)
}

func (e *encoder) appendHash(text []byte, l line) ([]byte, error) {
	sum := sha256.Sum256(text[l.begin:])
	e.hashes.Reset(hashColumn.Type)
	e.hashes.AppendBytes(sum[:hashBytes])
	e.hash.Bind(e.hashes.Array())
	if l.deleted {
		text = text[:l.begin]
	}
	return e.hash.render(text, 0)
}

// describeKey returns " of the row id=7", or nothing without a key.
func (e *encoder) describeKey(b *columnar.Batch, row int) []byte {
	const prefix = " of the row"
	text := []byte(prefix)
	for _, i := range e.source.Key {
		text = fmt.Appendf(text, " %s=%.60s", dbcopy.Display(e.source.Columns[i].Name), b.Cols[i].ValueStr(row))
	}
	return bytes.TrimSuffix(text, []byte(prefix))
}

// columnsOf returns the columns that a line has.
func (e *encoder) columnsOf(l line) (columns []Column) {
	for i, c := range e.columns {
		switch {
		case l.deleted && !c.Key && i < len(e.fields):
		case l.omitted != "" && i < len(e.fields) && l.omitted[i] == 1:
		default:
			columns = append(columns, c)
		}
	}
	return columns
}
