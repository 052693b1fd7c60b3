package infer

import (
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

var totalLabel = regexp.MustCompile(`(?i)^ *((grand|overall|sub) ?)?(totals?|totale|totaal|sum|summe|suma|somme|gesamt(summe|ergebnis)?|insgesamt|итого|合計|合计|总计)[ :]*$`)

// totalsFinder looks for the row of totals with which a spreadsheet's table ends. Read as a row, it
// doubles every sum.
type totalsFinder struct {
	*Source
	found bool

	// Of the current file.
	file       string
	rows       int
	sums, last []float64 // by column
	line       int64     // of the last row
	labelled   *Column   // the column in which that row calls itself a total, or nil
	label      string
}

func (t *totalsFinder) add(file string, b *columnar.Batch) {
	if t.Format != "csv" || t.found {
		return
	}
	if file != t.file {
		t.endFile()
		t.file, t.rows, t.sums, t.last = file, 0, make([]float64, len(b.Cols)), make([]float64, len(b.Cols))
	}
	for row := range b.Rows {
		if isEmptyRow(b, row) {
			continue
		}
		t.rows, t.line, t.labelled = t.rows+1, b.Pos.Offset[row], nil
		mayBeLast := row >= b.Rows-maxTitles // only empty rows follow the last
		for i, c := range b.Cols {
			t.last[i] = numberAt(c, row)
			t.sums[i] += t.last[i]
			if text, ok := c.(*array.String); ok && mayBeLast && t.labelled == nil && totalLabel.MatchString(text.Value(row)) {
				t.labelled, t.label = t.Columns[i], strings.Clone(text.Value(row))
			}
		}
	}
}

// endFile judges the last row of the current file. It is left out only if both its label and its
// numbers say that it holds totals: Total is also a company.
func (t *totalsFinder) endFile() {
	if t.found || t.rows < 3 {
		return
	}
	addsUp := false
	for i, last := range t.last {
		addsUp = addsUp || last != 0 && math.Abs(t.sums[i]-2*last) <= 1e-9*math.Abs(last)
	}
	where := fmt.Sprintf("line %d of %s", t.line, filepath.Base(t.file))
	switch {
	case t.labelled != nil && addsUp:
		t.Filter = fmt.Sprintf("%s != %q", t.labelled.Ref(), t.label)
		if t.labelled.Type.Nullable {
			t.Filter = fmt.Sprintf(`(%s ?? "") != %q`, t.labelled.Ref(), t.label)
		}
		t.notef("%s is the %q of the rows above it, so a filter leaves it out", where, t.label)
	case t.labelled != nil:
		t.notef("the last row, %s, is called %q; if it holds totals, filter it out", where, t.label)
	case addsUp && t.rows > 4:
		t.notef("the last row, %s, has the sum of the rows above it; if it holds totals, filter it out", where)
	default:
		return
	}
	t.found = true
}

func isEmptyRow(b *columnar.Batch, row int) bool {
	for _, c := range b.Cols {
		if text, ok := c.(*array.String); !c.IsNull(row) && (!ok || text.Value(row) != "") {
			return false
		}
	}
	return true
}

// numberAt returns a number in the column's own scale, and 0 for anything else.
func numberAt(a arrow.Array, row int) float64 {
	if a.IsNull(row) {
		return 0
	}
	switch a := a.(type) {
	case *array.Int64:
		return float64(a.Value(row))
	case *array.Decimal64:
		return float64(a.Value(row))
	case *array.Float64:
		return a.Value(row)
	}
	return 0
}
