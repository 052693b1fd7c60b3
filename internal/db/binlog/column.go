package binlog

import (
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The protocol's types. The old ones for times occur only within JSON.
const (
	typeTiny              = 1
	typeShort             = 2
	typeLong              = 3
	typeFloat             = 4
	typeDouble            = 5
	typeOldTimestamp      = 7
	typeLongLong          = 8
	typeInt24             = 9
	typeDate              = 10
	typeOldTime           = 11
	typeOldDateTime       = 12
	typeYear              = 13
	typeVarchar           = 15
	typeBit               = 16
	typeTimestamp         = 17
	typeDateTime          = 18
	typeTime              = 19
	typeCompressedBlob    = 140
	typeCompressedVarchar = 141
	typeVector            = 242
	typeJSON              = 245
	typeDecimal           = 246
	typeEnum              = 247
	typeSet               = 248
	typeBlob              = 252
	typeVarString         = 253
	typeString            = 254
	typeGeometry          = 255
)

var intSizes = [...]int{typeTiny: 1, typeShort: 2, typeInt24: 3, typeLong: 4, typeLongLong: 8}

// A printer appends the canonical text of a value to b, which is not nil. It returns nil if the value is malformed.
type printer func(b, value []byte) []byte

// column is a column as a table map describes it.
type column struct {
	width    int     // of a value, or of its length
	prefixed bool    // a value begins with its length
	targets  []int   // its indexes among the wanted columns
	print    printer // nil if it is not wanted, or a value is its own text
	nthJSON  int     // the number of JSON columns before it

	mysqlconn.Type
	name    string
	typ     byte
	charset Charset
	labels  [][]byte
}

// newColumn reads a type's parameters. A string is binary until setCharset. An unknown type has no Kind.
func newColumn(typ byte, parameters *cursor) (c column) {
	temporal := func(kind mysqlconn.Kind, width int) {
		if c.Scale = parameters.int(1); c.Scale <= maxFraction {
			c.Kind, c.width = kind, width+(c.Scale+1)/2
		}
	}
	switch typ {
	case typeTiny, typeShort, typeInt24, typeLong, typeLongLong:
		c.Kind = mysqlconn.Int
		c.Size = intSizes[typ]
		c.width = intSizes[typ]
	case typeFloat:
		c.Kind, c.width = mysqlconn.Float, parameters.int(1)
	case typeDouble:
		c.Kind, c.width = mysqlconn.Double, parameters.int(1)
	case typeDecimal:
		c.Kind = mysqlconn.Decimal
		c.Size = parameters.int(1)
		c.Scale = parameters.int(1)
		c.width = decimalWidth(c.Size, c.Scale)
	case typeBit:
		c.Kind, c.Size = mysqlconn.Bit, parameters.int(1)+8*parameters.int(1)
		c.width = (c.Size + 7) / 8
	case typeYear:
		c.Kind, c.width = mysqlconn.Year, 1
	case typeDate:
		c.Kind, c.width = mysqlconn.Date, 3
	case typeTime:
		temporal(mysqlconn.Time, 3)
	case typeTimestamp:
		temporal(mysqlconn.Timestamp, 4)
	case typeDateTime:
		temporal(mysqlconn.DateTime, 5)
	case typeVarchar, typeCompressedVarchar:
		c.Kind = mysqlconn.Blob
		c.prefixed = true
		c.width = lengthWidth(parameters.int(2))
	case typeBlob, typeCompressedBlob, typeGeometry, typeVector:
		c.Kind = mysqlconn.Blob
		c.prefixed = true
		c.width = parameters.int(1)
	case typeJSON:
		c.Kind = mysqlconn.JSON
		c.prefixed = true
		c.width = parameters.int(1)
	case typeString:
		const highBits = 0x30 // of the size, inverted, within the real type
		switch real, size := parameters.int(1), parameters.int(1); real | highBits {
		case typeEnum:
			c.Kind, c.width = mysqlconn.Enum, size
		case typeSet:
			c.Kind, c.width = mysqlconn.Set, size
		case typeString:
			c.Size = (highBits&^real)<<4 | size
			c.Kind = mysqlconn.Binary
			c.prefixed = true
			c.width = lengthWidth(c.Size)
		}
	}
	return c
}

func lengthWidth(maxLength int) int { return 1 + min(maxLength>>8, 1) }

func (c *column) setCharset(charset Charset) {
	c.charset = charset
	switch c.Kind {
	case mysqlconn.Binary:
		c.Kind = mysqlconn.Char
	case mysqlconn.Blob:
		c.Kind = mysqlconn.Text
	}
}

// prepare sets c.print, and reports whether values can be printed. It takes from the catalog's kind what MariaDB's
// binlog does not tell.
func (c *column) prepare(catalog mysqlconn.Kind, mariaDB bool) bool {
	switch c.Kind {
	case mysqlconn.Blob:
	case mysqlconn.Char, mysqlconn.Text:
		if mariaDB && catalog == mysqlconn.JSON {
			c.Kind = catalog
		}
		if c.print = c.charset.printer(); c.print == nil {
			return false
		} else if c.charset.isUTF8() {
			c.print = nil
		}
	case mysqlconn.Enum, mysqlconn.Set:
		convert := c.charset.printer()
		if convert == nil {
			return false
		}
		for i, label := range c.labels {
			c.labels[i] = convert(nil, label)
			c.Labels = append(c.Labels, mysqlconn.CatalogLabel(string(c.labels[i])))
		}
		c.print = c.printer()
	case mysqlconn.Binary:
		if c.Size == 16 && (catalog == mysqlconn.UUID || catalog == mysqlconn.Inet6) || c.Size == 4 && catalog == mysqlconn.Inet4 {
			c.Kind = catalog
		}
		c.print = c.printer()
	default:
		c.print = c.printer()
	}
	return c.typ != typeCompressedBlob && c.typ != typeCompressedVarchar
}

func (c *column) printer() printer {
	if c.Kind == mysqlconn.Int && c.Unsigned {
		return printUnsigned
	}
	return map[mysqlconn.Kind]printer{
		mysqlconn.Int: printSigned, mysqlconn.Float: printFloat, mysqlconn.Double: printDouble, mysqlconn.Bit: printBits,
		mysqlconn.Decimal: func(b, value []byte) []byte { return appendDecimal(b, value, c.Size, c.Scale) },
		mysqlconn.Year:    printYear, mysqlconn.Date: printDate,
		mysqlconn.Time: c.printTime, mysqlconn.DateTime: c.printDateTime, mysqlconn.Timestamp: c.printTimestamp,
		mysqlconn.Enum: c.printEnum, mysqlconn.Set: c.printSet, mysqlconn.JSON: printJSON,
		mysqlconn.Binary: c.printPadded, mysqlconn.UUID: printUUID, mysqlconn.Inet4: printInet4, mysqlconn.Inet6: printInet6,
	}[c.Kind]
}
