// Package fit appends the values of binary formats to columns of whatever type is declared. Fit is judged
// per value: one that the column cannot hold exactly is an error, and nothing is appended. Two things are
// lost all the same: the nanoseconds of a time, and the digits of a decimal that is declared float64.
package fit

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Fitter converts values. It is not safe for concurrent use.
type Fitter struct {
	Speller
	Epochs Epochs
	clock  calendar.Clock
	text   []byte
}

// New returns a Fitter that reads times without a zone in zone; nil is UTC.
func New(zone *time.Location) *Fitter { return &Fitter{clock: calendar.NewClock(zone)} }

// For returns the Fitter of a format whose options include zone and TimeFormat.
func For(cfg spec.Config) *Fitter {
	f := New(cfg.Values["zone"].Zone)
	f.Epochs.Trusted = cfg.Values[TimeFormat.Name].Text == Epoch
	return f
}

// Int appends an integer to a column of numbers, strings or JSON, or to one of times or dates, as Epochs reads it.
func (f *Fitter) Int(col *columnar.Buffer, n int64) error {
	switch col.Type.Kind {
	case columnar.Int64:
		col.AppendInt64(n)
		return nil
	case columnar.Timestamp:
		return f.epoch(col, n)
	case columnar.Date:
		return appendDate(col, n, f.Epochs.Date)
	case columnar.Float64:
		x, err := ExactFloat(n)
		if err == nil {
			col.AppendFloat64(x)
		}
		return err
	}
	f.text = strconv.AppendInt(f.text[:0], n, 10)
	return number(col, f.text)
}

// Uint is Int for an unsigned integer.
func (f *Fitter) Uint(col *columnar.Buffer, n uint64) error {
	if n <= math.MaxInt64 {
		return f.Int(col, int64(n))
	}
	if x := float64(n); col.Type.Kind == columnar.Float64 && (x >= 1<<64 || uint64(x) != n) {
		return fmt.Errorf("a float64 cannot hold %d exactly", n)
	}
	f.text = strconv.AppendUint(f.text[:0], n, 10)
	return number(col, f.text)
}

// Float appends a number of 32 or 64 bits. To columns other than float64 it is its shortest decimal notation.
func (f *Fitter) Float(col *columnar.Buffer, x float64, bits int) error {
	if col.Type.Kind == columnar.Float64 {
		col.AppendFloat64(x)
		return nil
	}
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return fmt.Errorf("only a float64 can hold %v", x)
	}
	digits := -1
	if col.Type.Kind == columnar.Int64 && x == math.Trunc(x) {
		digits = 0 // all of them: the shortest notation of a large number ends in zeros
	}
	f.text = strconv.AppendFloat(f.text[:0], x, 'f', digits, bits)
	return number(col, f.text)
}

// number appends a number in JSON's notation.
func number(col *columnar.Buffer, text []byte) error {
	n, _ := scalar.Scan(text, 0)
	switch t := col.Type; t.Kind {
	case columnar.String, columnar.JSON:
		col.AppendBytes(text)
		return nil
	case columnar.Float64:
		if x, err := n.Float(text); err == nil {
			col.AppendFloat64(x)
			return nil
		}
	case columnar.Int64, columnar.Decimal:
		units, err := n.Scaled(int(t.Scale), false)
		if errors.Is(err, scalar.ErrFraction) {
			return fmt.Errorf("%s has more digits after the point than %s", Short(text), t.Values())
		}
		if err == nil && (t.Kind == columnar.Int64 || columnar.IsDecimal(units)) {
			col.AppendInt64(units)
			return nil
		}
	default:
		return fmt.Errorf("the number %s is no %s", Short(text), t.Values())
	}
	return fmt.Errorf("%s is out of range for %s; a string can hold it", Short(text), col.Type.Values())
}

// ExactFloat converts an integer that a float64 can hold.
func ExactFloat(n int64) (float64, error) {
	x := float64(n)
	if x >= 1<<63 || int64(x) != n {
		return 0, fmt.Errorf("a float64 cannot hold %d exactly", n)
	}
	return x, nil
}

// Float32 converts a number that a float of 32 bits holds: one that it is, or prints as, such as 21.7.
func Float32(x float64) (float32, error) {
	if narrow := float64(float32(x)); narrow != x && !math.IsNaN(x) {
		var a, b [32]byte
		if string(strconv.AppendFloat(a[:0], narrow, 'e', -1, 32)) != string(strconv.AppendFloat(b[:0], x, 'e', -1, 64)) {
			return 0, fmt.Errorf("%v has more digits than a float holds", x)
		}
	}
	return float32(x), nil
}

// Text appends text to a column of strings, of bytes, or of JSON or dates, which it must then be.
func Text(col *columnar.Buffer, text []byte) error {
	switch k := col.Type.Kind; {
	case k == columnar.Bytes:
	case k == columnar.Date:
		return appendDateText(col, text)
	case k != columnar.String && k != columnar.JSON:
		return fmt.Errorf("the text %q is no %s", Short(text), col.Type.Values())
	case !utf8.Valid(text):
		return fmt.Errorf("%q is not UTF-8; declare the column bytes", Short(text))
	case k == columnar.JSON && (len(text) == 0 || jsonscan.ValidEnd(text, 0) != len(text)) && !json.Valid(text):
		return fmt.Errorf("%q is not JSON; declare the column string", Short(text))
	}
	col.AppendBytes(text)
	return nil
}

// Null appends a null to a column that allows it.
func Null(col *columnar.Buffer) error {
	if !col.Type.Nullable {
		return diagnosis.NotNullable(errors.New("null"), col.Type)
	}
	col.AppendNull()
	return nil
}

// Short returns the start of a value, for a message.
func Short(text []byte) string {
	const most = 40
	if len(text) > most {
		return string(text[:most]) + "…"
	}
	return string(text)
}
