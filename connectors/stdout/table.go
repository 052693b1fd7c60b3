package stdout

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/text/table"
	"github.com/millrace/millrace/operators/columnar"
)

// aligned prints a table. Widths only grow, so most lines stay aligned across epochs. It
// repeats the heading when a column widens, and every headEvery lines.
type aligned struct {
	schema *columnar.Schema
	names  []string // escaped, since they can come from a file's header
	layout *table.Layout
	order  order
	rows   []tableRow
	headed int // lines since the heading; -1 before the first
}

type tableRow struct {
	cells []string
	key   []sortValue
}

// headEvery is the maximum number of lines under one heading.
const headEvery = 500

// maxCell limits a cell's width; longer values end in an ellipsis.
const maxCell = 80

func newAligned(s *columnar.Schema, o order) *aligned {
	t := &aligned{schema: s, order: o, headed: -1}
	var numeric []bool
	for _, c := range s.Columns {
		t.names = append(t.names, escape(c.Name))
		k := c.Type.Kind
		numeric = append(numeric, k == columnar.Int64 || k == columnar.Float64 || k == columnar.Decimal)
	}
	t.layout = table.New(numeric)
	t.layout.Fit(t.names)
	return t
}

func (t *aligned) row(b *columnar.Batch, row int32) error {
	cells := make([]string, len(b.Cols))
	for i, c := range b.Cols {
		if t := t.schema.Columns[i].Type; t.Kind == columnar.List && !c.IsNull(int(row)) {
			text, err := codec.AppendJSON(nil, t, c, int(row))
			if err != nil {
				return fmt.Errorf("column %s: %w", b.Schema.Columns[i].Name, err)
			}
			cells[i] = clean(string(text))
			continue
		}
		cells[i] = cell(c, int(row))
	}
	t.rows = append(t.rows, tableRow{cells, t.order.key(b, row, cells)})
	return nil
}

func (t *aligned) drop() { t.rows = nil }

func (t *aligned) take() (out []string, headings []int) {
	if len(t.rows) == 0 {
		return nil, nil
	}
	slices.SortStableFunc(t.rows, func(a, b tableRow) int { return compareKeys(a.key, b.key) })
	grew := false
	for _, row := range t.rows {
		grew = t.layout.Fit(row.cells) < len(t.names) || grew
	}
	for _, row := range t.rows {
		if t.headed < 0 || grew || t.headed >= headEvery {
			headings = append(headings, len(out))
			out = append(out, t.layout.Line(t.names))
			t.headed, grew = 0, false
		}
		out = append(out, t.layout.Line(row.cells))
		t.headed++
	}
	t.rows = nil
	return out, headings
}

// cell formats a value for display. It escapes control characters to protect the terminal.
func cell(a arrow.Array, row int) string {
	if a.IsNull(row) {
		return "-"
	}
	switch a := a.(type) {
	case *array.Boolean:
		return strconv.FormatBool(a.Value(row))
	case *array.Int64:
		return strconv.FormatInt(a.Value(row), 10)
	case *array.Float64:
		return number(a.Value(row))
	case *array.Decimal64:
		return string(columnar.AppendDecimal(nil, int64(a.Value(row)), columnar.ScaleOf(a)))
	case *array.Timestamp:
		return time.UnixMicro(int64(a.Value(row))).UTC().Format(time.RFC3339Nano)
	case *array.Date64:
		return string(columnar.AppendDate(nil, int64(a.Value(row))))
	case *array.String:
		return clean(a.Value(row))
	case *array.Binary:
		return clean(strconv.Quote(string(a.Value(row))))
	}
	return a.ValueStr(row)
}

func number(v float64) string {
	if abs := math.Abs(v); abs != 0 && (abs < 1e-6 || abs >= 1e15) {
		return strconv.FormatFloat(v, 'g', -1, 64)
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// escape makes text printable on one line.
func escape(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		s = strconv.Quote(s)
		s = s[1 : len(s)-1]
	}
	return s
}

// clean escapes a value and cuts it to maxCell.
func clean(s string) string {
	if s = escape(s); utf8.RuneCountInString(s) <= maxCell {
		return strings.Clone(s) // s is only valid as long as the batch
	}
	return string([]rune(s)[:maxCell-1]) + "…"
}
