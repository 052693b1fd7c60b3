package mysqlsink

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

const null = "NULL"

// encoder writes a row as a line of SQL literals with commas between them. The key comes first, and a delete has
// nothing else. Text and bytes are hexadecimal, so no value has a comma, or anything else that means something.
type encoder struct {
	fields  []field
	keys    int // the number of fields in the key
	maxLine int
}

type field struct {
	*flat.Values
	index  int    // in a batch
	name   string // quoted
	column *mysqlconn.Column
	render sqlsink.Renderer
}

// newEncoder returns a SetupError for each column that the table lacks or cannot take.
func (t *target) newEncoder(table *table) (*encoder, error) {
	e := &encoder{maxLine: math.MaxInt}
	var faults []error
	for i, c := range t.Rows.Columns {
		f := field{Values: flat.NewValues(c.Type), index: i, name: mysqlconn.Ident(c.Name), column: table.Column(c.Name)}
		faults = append(faults, t.match(&f, c, table.mariaDB))
		if c.Key {
			e.fields, e.keys = slices.Insert(e.fields, e.keys, f), e.keys+1
		} else {
			e.fields = append(e.fields, f)
		}
	}
	return e, errors.Join(faults...)
}

// match sets the field's renderer.
func (t *target) match(f *field, c flat.Column, mariaDB bool) error {
	definition := t.definition(c, mariaDB)
	if f.column == nil {
		return sqlsink.Fault(t.alterSQL("ADD COLUMN "+definition), "%s has no column %s", t.Table, f.name)
	}
	column, modify := fmt.Sprintf("the column %s of %s", f.name, t.Table), t.alterSQL("MODIFY "+definition)
	switch f.render = rendererOf(f.Values, *f.column, c.Key, t.Zone); {
	case f.column.Generated:
		return sqlsink.Fault("remove it from the rows, or run: "+t.alterSQL("DROP COLUMN "+f.name, "ADD COLUMN "+definition), "%s is generated", column)
	case f.render == nil:
		return sqlsink.Fault(modify, "%s is %s, which does not take values of %s", column, f.column.TypeName, c.Type.Values())
	case !c.Key:
	case f.column.Kind == mysqlconn.Float, f.column.Kind == mysqlconn.JSON, strings.HasSuffix(f.column.TypeName, "text"), strings.HasSuffix(f.column.TypeName, "blob"):
		return sqlsink.Fault(modify, "%s is %s, which cannot be in the key", column, f.column.TypeName)
	case (f.column.Kind == mysqlconn.Text || f.column.Kind == mysqlconn.Char) && f.column.Collation != keyCollation(mariaDB):
		exact := *f.column
		exact.Collation = keyCollation(mariaDB)
		return sqlsink.Fault(t.alterSQL(modifySQL(exact)), "%s is in the key, and its collation %s can take two keys for one", column, f.column.Collation)
	}
	return nil
}

func (e *encoder) bind(b *columnar.Batch) {
	for _, f := range e.fields {
		f.Bind(b.Cols[f.index])
	}
}

func (e *encoder) Encode(dst []byte, row int, deleted bool) (_ []byte, err error) {
	begin, fields := len(dst), e.fields
	if deleted {
		fields = fields[:e.keys]
	}
	for i := range fields {
		f := &fields[i]
		switch {
		case !f.Null(row):
			dst, err = f.render(dst, row)
		case !f.column.NotNull:
			dst = append(dst, null...)
		case i < e.keys:
			err = sqlsink.ErrNullKey
		default: // the server would put the next number or the time in some columns
			err = sqlsink.ErrNull
		}
		if err != nil {
			return dst[:begin], fmt.Errorf("column %s (%s): %w", f.column.Name, f.column.TypeName, err)
		}
		dst = append(dst, ',')
	}
	if size := len(dst) - begin; size > e.maxLine {
		return dst[:begin], fmt.Errorf("the row takes %d bytes in a statement; raise the server's max_allowed_packet", size)
	}
	return dst[:len(dst)-1], nil
}

func (e *encoder) Key(line []byte) string { return string(e.keyOf(line)) }

func (e *encoder) keyOf(line []byte) []byte {
	end := 0
	for range e.keys {
		comma := bytes.IndexByte(line[end+1:], ',')
		if comma < 0 {
			return line
		}
		end += 1 + comma
	}
	return line[:end]
}
