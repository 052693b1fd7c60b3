package query

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// KeyValue is the value of one key column. The zero value is the empty string.
type KeyValue struct {
	// Text is the value as a row's JSON has it, without quotes: timestamps in RFC 3339, bytes in
	// base64. A time without an offset is in the pipeline's zone.
	Text string
	Null bool
}

// encodeKey returns a key and its state partition, as the exchange computes them.
func (t *table) encodeKey(values []KeyValue, zone *time.Location, partitions int32) (key []byte, partition int32, err error) {
	if len(values) != len(t.key) {
		return nil, 0, t.errKeyLength(len(values))
	}
	row, columns := &columnar.Batch{Rows: 1}, []int{}
	for i, v := range values {
		col := columnar.NewBuffer(t.schema.Columns[t.schema.Index(t.key[i])].Type, 1)
		if v.Null {
			col.AppendNull()
		} else if err := appendText(col, v.Text, zone); err != nil {
			return nil, 0, errorf(ErrBadKey, t.Name, "the key column %s of %s has the type %s, but %.100q is %v", t.key[i], t.Name, col.Type.Values(), v.Text, err)
		}
		row.Cols, columns = append(row.Cols, col.Array()), append(columns, i)
	}
	var keys columnar.Keys
	new(columnar.KeyEncoder).Encode(row, columns, partitions, &keys)
	return keys.Key(0), keys.Partition[0], nil
}

func (t *table) errKeyLength(got int) error {
	switch len(t.key) {
	case 0:
		return errorf(ErrBadKey, t.Name, "%s has no key columns; read it without a key", t.Name)
	case 1:
		return errorf(ErrBadKey, t.Name, "the key of %s is one value, %s, but the request has %d", t.Name, t.key[0], got)
	}
	return errorf(ErrBadKey, t.Name, "the key of %s is %d values (%s), but the request has %d", t.Name, len(t.key), strings.Join(t.key, ", "), got)
}

// appendText parses a value. Its errors complete a sentence that begins with the text and "is".
func appendText(col *columnar.Buffer, text string, zone *time.Location) error {
	switch col.Type.Kind {
	case columnar.String:
		col.AppendString(text)
	case columnar.Bytes:
		v, err := base64.RawStdEncoding.DecodeString(fromURLAlphabet.Replace(text))
		if err != nil {
			return errors.New("not base64")
		}
		col.AppendBytes(v)
	case columnar.Bool:
		v, ok := scalar.Bool([]byte(text))
		if !ok {
			return errors.New("neither true nor false")
		}
		col.AppendBool(v)
	case columnar.Float64:
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return scalar.ErrNotNumber
		}
		col.AppendFloat64(v)
	case columnar.Int64, columnar.Decimal:
		v, err := parseUnits(text, int(col.Type.Scale))
		if err != nil {
			return err
		}
		col.AppendInt64(v)
	case columnar.Timestamp:
		v, local, err := scalar.Time([]byte(text))
		if err != nil {
			return err
		}
		if local && zone != nil {
			clock := calendar.NewClock(zone)
			v = clock.Instant(v)
		}
		col.AppendInt64(v)
	case columnar.Date:
		v, err := scalar.ParseDate([]byte(text))
		if err != nil {
			return scalar.ErrNotDate // the other errors have advice that is meant for sources
		}
		col.AppendInt64(v)
	default:
		return errors.New("of a type that cannot be looked up")
	}
	return nil
}

// fromURLAlphabet lets base64 be written in either alphabet, with or without padding.
var fromURLAlphabet = strings.NewReplacer("-", "+", "_", "/", "=", "")

// parseUnits reads a number as a whole number of units of 10^-scale.
func parseUnits(text string, scale int) (int64, error) {
	n, end := scalar.Scan([]byte(text), 0)
	if end == 0 || end < len(text) {
		return 0, scalar.ErrNotNumber
	}
	units, err := n.Scaled(scale, false)
	if scale > 0 && errors.Is(err, scalar.ErrFraction) {
		err = fmt.Errorf("a number with more than %d decimal places", scale)
	}
	return units, err
}
