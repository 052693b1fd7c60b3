package mysqlsink

import (
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// maxNumber is the length of the longest DECIMAL, with its sign and point. The server would cut a longer literal.
const maxNumber = 67

// rendererOf returns nil if the column takes no values of the type.
func rendererOf(v *flat.Values, c mysqlconn.Column, key bool, zone *time.Location) sqlsink.Renderer {
	takesJSON := c.Kind == mysqlconn.JSON || c.Kind == mysqlconn.Text
	switch kind := v.Type.Kind; {
	case kind == columnar.Bool && (c.Kind == mysqlconn.Int || c.Kind == mysqlconn.Bit):
		return func(dst []byte, row int) ([]byte, error) {
			if v.Bool(row) {
				return append(dst, '1'), nil
			}
			return append(dst, '0'), nil
		}
	case kind == columnar.Int64, kind == columnar.Float64, kind == columnar.Decimal:
		return numberRenderer(v, c)
	case kind == columnar.Timestamp:
		return timeRenderer(v, c, key, zone)
	case kind == columnar.Date && c.Kind == mysqlconn.Date:
		return quoted(func(dst []byte, row int) ([]byte, error) { return columnar.AppendDate(dst, v.Ints[row]), nil })
	case kind == columnar.String, kind == columnar.JSON && takesJSON, kind == columnar.Bytes && isBinary(c):
		return textRenderer(c, key, func(row int) ([]byte, error) { return v.Bytes(row), nil })
	case kind == columnar.List && takesJSON:
		var text []byte
		return textRenderer(c, key, func(row int) (_ []byte, err error) {
			text, err = v.AppendJSON(text[:0], row)
			return text, err
		})
	}
	return nil
}

func isBinary(c mysqlconn.Column) bool { return c.Kind == mysqlconn.Binary || c.Kind == mysqlconn.Blob }

func isExact(c mysqlconn.Column) bool {
	return c.Kind == mysqlconn.Int || c.Kind == mysqlconn.Decimal || c.Kind == mysqlconn.Bit || c.Kind == mysqlconn.Year
}

func numberRenderer(v *flat.Values, c mysqlconn.Column) sqlsink.Renderer {
	var render sqlsink.Renderer
	switch {
	case c.Kind == mysqlconn.Float:
		render = floatRenderer(v, c, 32)
	case c.Kind == mysqlconn.Double:
		render = floatRenderer(v, c, 64)
	case isExact(c):
		render = sqlsink.ExactNumbers(v, c.Scale)
	default:
		return nil
	}
	return func(dst []byte, row int) ([]byte, error) {
		if v.Type.Kind == columnar.Float64 && (math.IsNaN(v.Floats[row]) || math.IsInf(v.Floats[row], 0)) {
			return dst, fmt.Errorf("the server has no %v", v.Floats[row])
		}
		text, err := render(dst, row)
		if err != nil {
			return dst, err
		}
		return text, checkRange(text[len(dst):], c.Kind)
	}
}

// checkRange fails for the numbers that the server would take for others: -1 for 64 bits, and 26 for the year 2026.
func checkRange(number []byte, kind mysqlconn.Kind) error {
	if len(number) > maxNumber || kind == mysqlconn.Bit && (number[0] == '-' || !fitsInteger(number)) ||
		kind == mysqlconn.Year && len(number) < 4 && number[0] != '0' {
		return fmt.Errorf("%.70s is out of range", number)
	}
	return nil
}

func floatRenderer(v *flat.Values, c mysqlconn.Column, bits int) sqlsink.Renderer {
	var digits, places int
	_, err := fmt.Sscanf(c.TypeName, string(c.Kind)+"(%d,%d)", &digits, &places)
	limited := err == nil
	return func(dst []byte, row int) ([]byte, error) {
		f, ok := v.AsFloat(row, bits)
		if !ok || limited && sqlsink.CheckPlaces(strconv.AppendFloat(dst, f, 'e', -1, bits)[len(dst):], places) != nil {
			return dst, fmt.Errorf("%s would be rounded", v.AppendNumber(nil, row))
		}
		return strconv.AppendFloat(dst, f, 'e', -1, 64), nil
	}
}

func timeRenderer(v *flat.Values, c mysqlconn.Column, key bool, zone *time.Location) sqlsink.Renderer {
	unit := columnar.PowersOfTen[max(6-c.Scale, 0)]
	switch c.Kind {
	case mysqlconn.Timestamp:
		zone = time.UTC
	case mysqlconn.Date:
		unit = calendar.Day
	case mysqlconn.DateTime:
	default:
		return nil
	}
	render := sqlsink.Times(v, zone, unit, "")
	if key {
		render = sqlsink.WithoutRepeatedTimes(render, v, zone, func(int64) string {
			return "drop the table, create it with TIMESTAMP(6) for this column, and do as the next run says"
		})
	}
	return quoted(render)
}

func quoted(render sqlsink.Renderer) sqlsink.Renderer {
	return func(dst []byte, row int) ([]byte, error) {
		text, err := render(append(dst, '\''), row)
		return append(text, '\''), err
	}
}

func textRenderer(c mysqlconn.Column, key bool, value func(row int) ([]byte, error)) sqlsink.Renderer {
	check := textCheck(c, key)
	prefix := "_utf8mb4 X'"
	bare := isExact(c)
	if check == nil {
		return nil
	}
	if isBinary(c) {
		prefix = "X'"
	}
	return func(dst []byte, row int) ([]byte, error) {
		text, err := value(row)
		if err == nil {
			err = check(text)
		}
		switch {
		case err != nil:
			return dst, err
		case bare: // as a text, the server would compare it as a float
			return append(dst, text...), checkRange(text, c.Kind)
		}
		return append(hex.AppendEncode(append(dst, prefix...), text), '\''), nil
	}
}
