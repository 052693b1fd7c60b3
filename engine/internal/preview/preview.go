// Package preview renders and measures rows for people who watch a pipeline. Unlike a sink's
// format it accepts every value, bounds its output and hides secrets.
package preview

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// valueBytes limits one value: about a screenful.
	valueBytes = 1 << 10
	// Once a row has rowBytes, its remaining values are limited to shortBytes.
	rowBytes   = 16 << 10
	shortBytes = 32
	// secretBytes is how far beyond a cut Text looks for the end of a secret: enough for a PEM key.
	secretBytes = 8 << 10
)

// Renderer renders rows. It has no state of its own, so goroutines can share it.
type Renderer struct {
	Hide   func(string) string // dsl.Graph.Hide
	Unused Columns             // see Unused
}

// Array returns a row as a JSON array without the unused columns, and whether a value was
// truncated. The result shares no memory with b.
func (r Renderer) Array(b *columnar.Batch, row int) (values []byte, truncated bool) {
	w := writer{Renderer: r, out: append(make([]byte, 0, 16*len(b.Cols)), '['), limit: valueBytes}
	for i, col := range b.Cols {
		if c := &b.Schema.Columns[i]; !r.Unused[c.Name] {
			w.next()
			w.value(c.Type, col, row)
		}
	}
	return append(w.out, ']'), w.truncated
}

// Object is like Array for a flat JSON object. It omits only the values that were in fact pruned,
// where a null would misstate the record.
func (r Renderer) Object(b *columnar.Batch, row int) (object []byte, truncated bool) {
	w := writer{Renderer: r, out: []byte{'{'}, limit: valueBytes}
	for i, col := range b.Cols {
		c := &b.Schema.Columns[i]
		if col == nil || col.IsNull(row) && r.Unused[c.Name] {
			continue
		}
		w.next()
		w.quote(c.Name)
		w.out = append(w.out, ':')
		w.value(c.Type, col, row)
	}
	return append(w.out, '}'), w.truncated
}

// Text returns at most limit bytes of s with its secrets hidden, and whether it left any out. It
// does not cut within a character. The result may share memory with s.
func (r Renderer) Text(s string, limit int) (text string, truncated bool) {
	searched := min(len(s), limit+secretBytes)
	text = r.Hide(s[:searched])
	if len(text) <= limit {
		return text, searched < len(s)
	}
	end := limit
	for end > limit-utf8.UTFMax+1 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end], true
}

// Bytes is like Text, but returns a copy. It preserves nil.
func (r Renderer) Bytes(b []byte, limit int) (short []byte, truncated bool) {
	if b == nil {
		return nil, false
	}
	text, truncated := r.Text(string(b[:min(len(b), limit+secretBytes+1)]), limit)
	return []byte(text), truncated
}

// writer renders one row.
type writer struct {
	Renderer
	out       []byte
	limit     int // the most bytes of the next value
	truncated bool
}

// next begins a column.
func (w *writer) next() {
	if len(w.out) > 1 {
		w.out = append(w.out, ',')
	}
	if len(w.out) >= rowBytes {
		w.limit = shortBytes
	}
}

func (w *writer) value(t columnar.Type, col arrow.Array, row int) {
	if col == nil || col.IsNull(row) {
		w.out = append(w.out, "null"...)
		return
	}
	switch a := col.(type) {
	case *array.Boolean:
		w.out = strconv.AppendBool(w.out, a.Value(row))
	case *array.Int64:
		w.out = strconv.AppendInt(w.out, a.Value(row), 10)
	case *array.Float64:
		w.float(a.Value(row))
	case *array.Decimal64:
		w.out = columnar.AppendDecimal(w.out, int64(a.Value(row)), t.Scale)
	case *array.Timestamp:
		at := time.UnixMicro(int64(a.Value(row))).UTC()
		w.out = append(at.AppendFormat(append(w.out, '"'), time.RFC3339Nano), '"')
	case *array.Date64:
		w.out = append(columnar.AppendDate(append(w.out, '"'), int64(a.Value(row))), '"')
	case *array.String:
		w.text(a.Value(row), t.Kind == columnar.JSON)
	case *array.Binary:
		short, truncated := w.Bytes(a.Value(row), w.limit)
		w.quote(base64.StdEncoding.EncodeToString(short))
		w.truncated = w.truncated || truncated
	case *array.List:
		w.list(t, a, row)
	}
}

func (w *writer) float(v float64) {
	switch abs := math.Abs(v); {
	case math.IsNaN(v) || math.IsInf(v, 0):
		w.quote(fmt.Sprint(v))
	case abs < 1e-6 || abs >= 1e21:
		w.out = strconv.AppendFloat(w.out, v, 'g', -1, 64)
	default:
		w.out = strconv.AppendFloat(w.out, v, 'f', -1, 64)
	}
}

// text writes a string. JSON stays JSON unless it is truncated or invalid.
func (w *writer) text(s string, isJSON bool) {
	s, truncated := w.Text(s, w.limit)
	if truncated {
		w.quote(s + "…")
		w.truncated = true
		return
	}
	if isJSON {
		var line bytes.Buffer
		if json.Compact(&line, []byte(strings.ToValidUTF8(s, "\uFFFD"))) == nil {
			w.out = append(w.out, line.Bytes()...)
			return
		}
	}
	w.quote(s)
}

// list writes a list, or only its length if it is huge or has no JSON form.
func (w *writer) list(t columnar.Type, a *array.List, row int) {
	if size(a, row, row+1) <= rowBytes {
		if text, err := codec.AppendJSON(nil, t, a, row); err == nil {
			w.text(string(text), true)
			return
		}
	}
	from, to := a.ValueOffsets(row)
	w.quote(fmt.Sprintf("[a list of %d]", to-from))
	w.truncated = true
}

func (w *writer) quote(s string) {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			quoted, _ := json.Marshal(s) // cannot fail for a string
			w.out = append(w.out, quoted...)
			return
		}
	}
	w.out = append(append(append(w.out, '"'), s...), '"')
}
