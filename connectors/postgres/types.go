package postgres

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// field is a column that a session reads.
type field struct {
	pg.Column
	key     bool // of a table
	padded  bool // a char(n) keeps its trailing spaces; see padding
	skipped bool // it has only a name; see capture.Following
}

// readable lists the types that each kind can hold, except strings, which hold the text of any.
var readable = map[columnar.Kind][]uint32{
	columnar.Bool:      {pg.Bool},
	columnar.Int64:     {pg.Int2, pg.Int4, pg.Int8, pg.OID, pg.Numeric},
	columnar.Float64:   {pg.Float4, pg.Float8, pg.Int2, pg.Int4},
	columnar.Decimal:   {pg.Numeric, pg.Int2, pg.Int4, pg.Int8},
	columnar.Bytes:     {pg.Bytea},
	columnar.Timestamp: {pg.Timestamptz, pg.Timestamp, pg.Date},
	columnar.Date:      {pg.Date},
	columnar.JSON:      {pg.JSON, pg.JSONB},
}

// boxOID is the one type whose arrays have another delimiter than a comma.
const boxOID = 603

// fits reports whether a column can be declared with a type. Each value is still checked.
func fits(c pg.Column, t columnar.Type) bool {
	switch {
	case t.Kind == columnar.String:
		return true
	case t.Kind == columnar.List && c.Array:
		c.Array = false
		return t.Elem.Plain() && c.Type != boxOID && fits(c, t.Elem.Columns[0].Type)
	case t.Kind == columnar.List:
		return slices.Contains(readable[columnar.JSON], c.Type)
	}
	return !c.Array && slices.Contains(readable[t.Kind], c.Type)
}

// naturalType returns the type to declare a column with.
func naturalType(c pg.Column) columnar.Type {
	t := columnar.Type{Kind: columnar.String, Nullable: !c.NoNulls}
	_, scale, scaled := c.Numeric()
	switch {
	case c.Array && c.Type == boxOID:
	case c.Array:
		c.Array, c.NoNulls = false, false
		elem, _ := columnar.NewSchema(columnar.Column{Type: naturalType(c)}) // one column has no duplicate
		return columnar.ListOf(elem)
	case c.Type == pg.Numeric:
		if scaled && scale < columnar.DecimalDigits {
			t.Kind, t.Scale = columnar.Decimal, uint8(max(scale, 0))
		}
	default:
		for _, kind := range []columnar.Kind{columnar.Bool, columnar.Int64, columnar.Float64, columnar.Bytes, columnar.Date, columnar.Timestamp, columnar.JSON} {
			if slices.Contains(readable[kind], c.Type) {
				t.Kind = kind
				if kind == columnar.Timestamp {
					t.Unit = columnar.Microsecond
				}
				break
			}
		}
	}
	return t
}

// portable lists the built-in types whose text means the same on every server. That of regclass or aclitem does not.
var portable = []uint32{
	pg.Bool, pg.Bytea, pg.Int2, pg.Int4, pg.Int8, pg.OID, pg.Float4, pg.Float8, pg.Numeric, pg.Money, pg.UUID,
	pg.Text, pg.Varchar, pg.Char, 18, 19, // "char", name
	pg.Date, pg.Timestamp, pg.Timestamptz, 1083, 1266, 1186, // time, timetz, interval
	pg.JSON, pg.JSONB, 4072, 142, // jsonpath, xml
	869, 650, 829, 774, // inet, cidr, macaddr, macaddr8
	1560, 1562, // bit, varbit
	3614, 3615, // tsvector, tsquery
	600, 601, 602, boxOID, 604, 628, 718, // point, lseg, path, box, polygon, line, circle
	3904, 3906, 3908, 3910, 3912, 3926, // the ranges
	4451, 4532, 4533, 4534, 4535, 4536, // the multiranges
	27, 28, 29, 5069, 3220, 2970, 5038, // tid, xid, cid, xid8, pg_lsn, txid_snapshot, pg_snapshot
}

// declaredType returns the dbcopy.Column.Declared of a column, given the digits of its copy.
func declaredType(c pg.Column, copied dbcopy.Column) string {
	name := c.BaseName
	switch {
	case !slices.Contains(portable, c.Type):
		name = "text"
	case copied.Digits > maxPrecision:
		name = "numeric"
	case copied.Digits > 0: // a scale below 0 or above the precision needs a target of version 15
		name = fmt.Sprintf("numeric(%d,%d)", copied.Digits, copied.Scale)
	}
	if c.Array {
		name += "[]"
	}
	return name
}

// maxPrecision is the most digits that a numeric can declare.
const maxPrecision = 1000

// maxInlinePrecision is the precision up to which a numeric is too short for TOAST to move it out of its row.
const maxInlinePrecision = 32

// canBeLarge reports whether an update may leave out the column's value.
func canBeLarge(c pg.Column) bool {
	precision, _, bounded := c.Numeric()
	return c.Toastable && (c.Array || !bounded || precision > maxInlinePrecision)
}

// typeIdentity changes with a type, unless only the allowed length of a text changes, which keeps its values.
func typeIdentity(oid uint32, modifier int32) string {
	if oid == pg.Text || oid == pg.Varchar {
		return "text"
	}
	return fmt.Sprintf("%d(%d)", oid, modifier)
}

// columnIdentity changes if a column's values may have been replaced without a change in the stream.
func columnIdentity(c pg.Column) string {
	return fmt.Sprint(c.Number, ":", typeIdentity(c.Declared, c.DeclaredModifier))
}

// continuesColumn reports whether a column is the one of a columnIdentity, perhaps with a wider type.
func continuesColumn(identity string, c pg.Column) bool {
	var was pg.Column
	_, _ = fmt.Sscanf(identity, "%d:%d(%d)", &was.Number, &was.Type, &was.Modifier) // a text has neither
	return identity == columnIdentity(c) || was.Number == c.Number && widens(was.Type, was.Modifier, c.Declared, c.DeclaredModifier)
}

// widens reports whether the second type of number has all values of the first, and prints them alike.
func widens(from uint32, fromModifier int32, to uint32, toModifier int32) bool {
	if from == pg.Numeric && to == pg.Numeric {
		digits, scale, bounded := pg.Column{Type: from, Modifier: fromModifier}.Numeric()
		toDigits, toScale, toBounded := pg.Column{Type: to, Modifier: toModifier}.Numeric()
		return !toBounded || bounded && toScale == scale && toDigits >= digits
	}
	integers := []uint32{pg.Int2, pg.Int4, pg.Int8}
	return slices.Contains(integers, from) && slices.Index(integers, to) >= slices.Index(integers, from)
}
