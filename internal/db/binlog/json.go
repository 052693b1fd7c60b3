package binlog

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
)

// The types of MySQL's binary JSON.
const (
	jsonObject = iota
	jsonLargeObject
	jsonArray
	jsonLargeArray
	jsonLiteral
	jsonInt16
	jsonUint16
	jsonInt32
	jsonUint32
	jsonInt64
	jsonUint64
	jsonDouble
	jsonString
	jsonOpaque = 15
)

const (
	maxJSONDepth = 100 // the server's limit
	// maxJSONGrowth is the most text for a byte. A control character takes 6; only values that share bytes take more.
	maxJSONGrowth = 8
)

var jsonLiterals = []string{"null", "true", "false"}

// printJSON prints binary JSON as MySQL does.
func printJSON(b, value []byte) []byte {
	if len(value) == 0 { // as in a NOT NULL column that was added to existing rows
		return append(b, "null"...)
	}
	p := jsonPrinter{text: b, limit: len(b) + maxJSONGrowth*len(value)}
	if !p.value(int(value[0]), value[1:], 0) {
		return nil
	}
	return p.text
}

type jsonPrinter struct {
	text  []byte
	limit int
}

func (p *jsonPrinter) value(typ int, data []byte, depth int) (ok bool) {
	c := cursor{rest: data}
	switch typ {
	case jsonObject, jsonLargeObject, jsonArray, jsonLargeArray:
		return depth < maxJSONDepth && p.container(typ, data, depth+1)
	case jsonLiteral:
		i := c.int(1)
		if i >= len(jsonLiterals) {
			return false
		}
		p.text = append(p.text, jsonLiterals[i]...)
	case jsonInt16, jsonInt32, jsonInt64:
		p.text = printSigned(p.text, c.take(2<<((typ-jsonInt16)/2)))
	case jsonUint16, jsonUint32, jsonUint64:
		p.text = printUnsigned(p.text, c.take(2<<((typ-jsonUint16)/2)))
	case jsonDouble:
		p.text = appendJSONDouble(p.text, math.Float64frombits(c.uint(8)))
	case jsonString:
		p.text = appendJSONString(p.text, readJSONBytes(&c))
	case jsonOpaque:
		p.text = appendOpaque(p.text, c.int(1), readJSONBytes(&c))
	default:
		return false
	}
	return !c.bad && p.text != nil
}

// container prints a count, a size, each key's offset and length, and each value's type and offset. A value that fits
// takes the place of its offset.
func (p *jsonPrinter) container(typ int, data []byte, depth int) (ok bool) {
	width := 2 << (typ & 1)
	brackets := "[]"
	entries := cursor{rest: data}
	keys := cursor{}
	count, size := entries.int(width), entries.int(width)
	if typ < jsonArray {
		brackets, keys.rest = "{}", entries.take(count*(width+2))
	}
	if entries.bad || size > len(data) {
		return false
	}
	p.text = append(p.text, brackets[0])
	for i := range count {
		if i > 0 {
			p.text = append(p.text, ", "...)
		}
		key := cursor{rest: data[:size]}
		if keys.more() {
			key.take(keys.int(width))
			p.text = append(appendJSONString(p.text, key.take(keys.int(2))), ": "...)
		}
		typ, value := entries.int(1), entries.take(width)
		if inline := typ >= jsonLiteral && typ <= jsonLiteral+width; !inline {
			value = data[min(int(littleEndian(value)), size):size]
		}
		if key.bad || entries.bad || len(p.text) > p.limit || !p.value(typ, value, depth) {
			return false
		}
	}
	p.text = append(p.text, brackets[1])
	return true
}

func readJSONBytes(c *cursor) []byte {
	length, size := binary.Uvarint(c.rest)
	c.take(size)
	if size <= 0 {
		c.fail()
	}
	return c.take(int(length))
}

func appendJSONString(b, text []byte) []byte {
	b = append(b, '"')
	for i, x := range text {
		if x >= ' ' && x != '"' && x != '\\' {
			b = append(b, x)
		} else if short := strings.IndexByte("\"\\\b\f\n\r\t", x); short >= 0 {
			b = append(b, '\\', `"\bfnrt`[short])
		} else {
			b = hex.AppendEncode(append(b, `\u00`...), text[i:i+1])
		}
	}
	return append(b, '"')
}

func appendJSONDouble(b []byte, f float64) []byte {
	switch size, whole := math.Abs(f), f == math.Trunc(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return nil
	case whole && size < 1e15:
		return strconv.AppendFloat(b, f, 'f', 1, 64)
	case !whole && size >= 1e-15:
		return strconv.AppendFloat(b, f, 'f', -1, 64)
	}
	digits, exponent, _ := bytes.Cut(strconv.AppendFloat(make([]byte, 0, 32), f, 'e', -1, 64), []byte("+"))
	return append(append(b, digits...), exponent...)
}

// appendOpaque prints a value of an SQL type.
func appendOpaque(b []byte, typ int, value []byte) []byte {
	c := cursor{rest: value}
	switch typ {
	case typeDecimal:
		digits, scale := c.int(1), c.int(1)
		return appendDecimal(b, c.rest, digits, scale)
	case typeVarString:
		return appendJSONString(b, value)
	case typeDate:
		b = appendPackedDate(append(b, '"'), int64(c.uint(8)))
	case typeOldTime:
		b = appendTime(append(b, '"'), int64(c.uint(8)), maxFraction)
	case typeOldDateTime, typeOldTimestamp:
		b = appendDateTime(append(b, '"'), int64(c.uint(8)), maxFraction)
	default:
		const bytesPerLine = 57
		b = append(strconv.AppendInt(append(b, `"base64:type`...), int64(typ), 10), ':')
		for len(c.rest) > bytesPerLine {
			b = append(base64.StdEncoding.AppendEncode(b, c.take(bytesPerLine)), `\n`...)
		}
		b = base64.StdEncoding.AppendEncode(b, c.rest)
	}
	if c.bad || b == nil {
		return nil
	}
	return append(b, '"')
}
