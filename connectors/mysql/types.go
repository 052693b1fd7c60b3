package mysql

import (
	"encoding/hex"
	"errors"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

var dialect = &capture.Dialect{
	Place:       connectors.Part{Name: "gtid", Type: columnar.Type{Kind: columnar.String}, Doc: "the GTID, which the rows of a transaction share; empty in a snapshot"},
	AppendPlace: func(b *columnar.Buffer, c *capture.Chunk, row int) { b.AppendBytes(c.Place(row)) },
	Show: func(c capture.Column, text []byte) string {
		if slices.Contains(readable[columnar.Bytes], c.(*columnParser).column.Kind) {
			return "0x" + hex.EncodeToString(text)
		}
		return string(text)
	},
}

// readable lists the types that each kind can hold, except strings, which hold the text of any.
var readable = map[columnar.Kind][]mysqlconn.Kind{
	columnar.Bool:      {mysqlconn.Int, mysqlconn.Bit},
	columnar.Int64:     {mysqlconn.Int, mysqlconn.Bit, mysqlconn.Year, mysqlconn.Decimal},
	columnar.Float64:   {mysqlconn.Float, mysqlconn.Double},
	columnar.Decimal:   {mysqlconn.Decimal, mysqlconn.Int},
	columnar.Bytes:     {mysqlconn.Binary, mysqlconn.Blob},
	columnar.Timestamp: {mysqlconn.Timestamp, mysqlconn.DateTime, mysqlconn.Date},
	columnar.Date:      {mysqlconn.Date},
	columnar.JSON:      {mysqlconn.JSON, mysqlconn.Text},
	columnar.List:      {mysqlconn.JSON, mysqlconn.Text},
}

// fits reports whether a column can be declared with a type. Each value is still checked.
func fits(c mysqlconn.Column, t columnar.Type) bool {
	exactAsFloat := c.Kind == mysqlconn.Int && c.Size <= 4
	return t.Kind == columnar.String || t.Kind == columnar.Float64 && exactAsFloat || slices.Contains(readable[t.Kind], c.Kind)
}

// naturalType returns the type to declare a column with.
func naturalType(c mysqlconn.Column) columnar.Type {
	t := columnar.Type{Kind: columnar.String, Nullable: !c.NotNull}
	switch c.Kind {
	case mysqlconn.Int, mysqlconn.Bit, mysqlconn.Year:
		t.Kind = columnar.Int64
		if c.TypeName == "tinyint(1)" || c.TypeName == "bit(1)" {
			t.Kind = columnar.Bool
		}
	case mysqlconn.Decimal:
		if c.Scale < columnar.DecimalDigits {
			t.Kind, t.Scale = columnar.Decimal, uint8(c.Scale)
		}
	case mysqlconn.Float, mysqlconn.Double:
		t.Kind = columnar.Float64
	case mysqlconn.Binary, mysqlconn.Blob:
		t.Kind = columnar.Bytes
	case mysqlconn.Date:
		t.Kind = columnar.Date
	case mysqlconn.DateTime, mysqlconn.Timestamp:
		t.Kind, t.Unit = columnar.Timestamp, columnar.Microsecond
	case mysqlconn.JSON:
		t.Kind = columnar.JSON
	}
	return t
}

var (
	errNotBool  = errors.New("neither 0 nor 1; declare the column as int64")
	errZeroDate = errors.New("a zero date; set zero_dates: as_null and add |null to its type, or declare the column as string")
)

// columnParser is a capture.Column. It reads the text of mysqlconn.Column.Select.
type columnParser struct {
	column        mysqlconn.Column
	key           bool // of a table
	nullZeroDates bool
	onZeroDate    func() // if set, it is told of each that becomes null
}

func (c *columnParser) String() string { return c.column.Name }

// Append implements capture.Column.
func (c *columnParser) Append(p *capture.Parser, b *columnar.Buffer, text []byte) error {
	switch declared, kind := b.Type.Kind, c.column.Kind; {
	case declared == columnar.List:
		return p.AppendJSONList(b, text)
	case (declared == columnar.Timestamp || declared == columnar.Date) && !c.key && mysqlconn.IsZeroDate(text):
		if !c.nullZeroDates || !b.Type.Nullable {
			return capture.Quote(text, errZeroDate)
		}
		if c.onZeroDate != nil {
			c.onZeroDate()
		}
		b.AppendNull()
	case declared == columnar.Timestamp:
		return capture.Quote(text, p.AppendTime(b, text, kind != mysqlconn.Timestamp, c.key))
	case declared == columnar.Bytes:
		b.AppendBytes(text)
	case declared == columnar.Bool:
		if string(text) != "0" && string(text) != "1" {
			return capture.Quote(text, errNotBool)
		}
		b.AppendBool(text[0] == '1')
	case declared == columnar.Int64 && kind == mysqlconn.Year && string(text) == "0000":
		b.AppendInt64(0)
	case declared == columnar.String && (kind == mysqlconn.Float || kind == mysqlconn.Double): // snapshot and binlog spell it differently
		f, err := strconv.ParseFloat(string(text), 64)
		if err != nil {
			return err
		}
		b.AppendBytes(strconv.AppendFloat(make([]byte, 0, 32), f, 'f', -1, 64))
	default:
		return capture.Quote(text, capture.AppendText(b, text))
	}
	return nil
}
