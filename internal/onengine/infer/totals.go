package infer

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// maxLabels limits the labels that a filter lists.
const maxLabels = 100

// EmptyRowsNote is the note of a query that has met empty rows.
const EmptyRowsNote = "rows in which every field is empty are left out"

// label is a text with which rows call themselves totals.
type label struct {
	column *Column
	text   string
	where  string    // its first row
	wrong  bool      // one of its rows is not the sum of rows above it
	sums   []float64 // those of the current file at its latest row
}

// totalsFinder looks for the rows of totals and subtotals in a spreadsheet's table. Read as rows,
// they multiply every sum. They are left out only if both their label and their numbers say that
// they hold totals: Total is also a company.
type totalsFinder struct {
	*Source
	labels  []*label
	labeled *Column // the one in which NonRows fail
	doubt   string  // a note on the first row that may hold totals and is not left out
	misfit  string  // a note on the first row of totals that does not decode
	scanned int     // rows of all files
	empty   bool    // a row has only empty fields

	// Of the current file.
	file        string
	rows        int
	sums, last  []float64 // by column; sums omits the totals
	closed      []float64 // sums at the latest total
	line        int64     // of the last row
	lastLabel   *label    // of the last row, or nil
	lastIsTotal bool      // the last row is the sum of all above it
}

func (t *totalsFinder) add(file string, b *columnar.Batch) {
	if t.Format != "csv" {
		return
	}
	if file != t.file {
		t.endFile()
		t.file = file
		t.rows = 0
		t.closed = nil
		t.sums = make([]float64, len(b.Cols))
		t.last = make([]float64, len(b.Cols))
		for _, l := range t.labels {
			l.sums = nil
		}
	}
	for row := range b.Rows {
		if isEmptyRow(b, row) {
			t.empty = true
			continue
		}
		t.rows++
		t.scanned++
		t.line = b.Pos.Offset[row]
		for i, c := range b.Cols {
			t.last[i] = numberAt(c, row)
		}
		t.lastIsTotal = t.addsUp(nil)
		addsUp := t.lastIsTotal || t.addsUp(t.closed)
		t.lastLabel = t.labelOf(b, row)
		if l := t.lastLabel; l != nil {
			addsUp = addsUp || t.addsUp(l.sums)
			l.wrong = l.wrong || !addsUp
			if addsUp || subtotalLabel.MatchString(l.text) {
				t.closed = slices.Clone(t.sums)
				l.sums = t.closed
				continue
			}
		}
		for i, n := range t.last {
			t.sums[i] += n
		}
	}
}

// addsUp reports whether the last row has, in some column, the sum of the rows since the sums were
// those given. nil is the start of the file.
func (t *totalsFinder) addsUp(since []float64) bool {
	for i, last := range t.last {
		sum := t.sums[i]
		if since != nil {
			sum -= since[i]
		}
		if last != 0 && math.Abs(sum-last) <= 1e-9*math.Abs(last) {
			return true
		}
	}
	return false
}

// labelOf returns the label with which a row calls itself a total, or nil.
func (t *totalsFinder) labelOf(b *columnar.Batch, row int) *label {
	for i, c := range b.Cols {
		cells, ok := c.(*array.String)
		if !ok || !isGroupLabel(cells.Value(row)) {
			continue
		}
		column, text := t.Columns[i], cells.Value(row)
		if at := slices.IndexFunc(t.labels, func(l *label) bool { return l.column == column && l.text == text }); at >= 0 {
			return t.labels[at]
		}
		if len(t.labels) == maxLabels {
			t.doubtf("more than %d labels look like those of totals, such as %.40q in %s; if they are, filter out the rest", maxLabels, text, t.where())
			return nil
		}
		t.labels = append(t.labels, &label{column: column, text: strings.Clone(text), where: t.where()})
		return t.labels[len(t.labels)-1]
	}
	return nil
}

// reject looks at a row that does not decode, as when its label is in a column of dates.
func (t *totalsFinder) reject(file string, line int64, raw []byte, cause error) {
	if t.Format != "csv" || t.misfit != "" && !t.query {
		return
	}
	for _, fields := range split([]string{string(raw)}, []rune(cmp.Or(t.options["delimiter"], ","))[0]) {
		switch i := slices.IndexFunc(fields, totalLabel.MatchString); {
		case i < 0:
		case t.query:
			if m := blame.FindStringSubmatch(cause.Error()); m != nil && t.column(m[1]) != nil && strings.Contains(cause.Error(), fields[i]) {
				t.NonRows, t.labeled = append(t.NonRows, string(raw)), t.column(m[1])
				t.misfit = cmp.Or(t.misfit, fmt.Sprintf("line %d of %s has %q in place of a value of %s, so such rows are left out", line, file, fields[i], m[1]))
			}
		default:
			t.misfit = fmt.Sprintf("line %d of %s is called %q and does not fit the schema, so it goes to errors and is in no sum; if it holds totals, that is right",
				line, file, fields[i])
		}
	}
}

func (t *totalsFinder) where() string {
	return fmt.Sprintf("line %d of %s", t.line, filepath.Base(t.file))
}

func (t *totalsFinder) doubtf(format string, args ...any) {
	if t.doubt == "" {
		t.doubt = fmt.Sprintf(format, args...)
	}
}

// endFile judges the last row of the current file.
func (t *totalsFinder) endFile() {
	switch l := t.lastLabel; {
	case l != nil && l.wrong && t.rows > 2 && totalLabel.MatchString(l.text):
		t.doubtf("the last row, %s, is called %q; if it holds totals, filter it out", t.where(), l.text)
	case l == nil && t.lastIsTotal && t.rows > 4:
		t.doubtf("the last row, %s, has the sum of the rows above it; if it holds totals, filter it out", t.where())
	}
}

// finish sets the source's filter and adds the notes.
func (t *totalsFinder) finish() {
	if t.Whole {
		t.endFile()
	}
	var conditions []string
	for _, l := range t.labels {
		if l.wrong && subtotalLabel.MatchString(l.text) {
			t.doubtf("rows such as %s are called %q, but not all are sums of the rows above them; if they hold totals, filter them out", l.where, l.text)
		}
		if l.wrong || t.scanned < 3 {
			continue
		}
		cell := l.column.Ref()
		if l.column.Type.Nullable {
			cell = "(" + cell + ` ?? "")`
		}
		conditions = append(conditions, cell+" != "+strings.ReplaceAll(strconv.Quote(l.text), "${", `\u0024{`))
		if len(conditions) <= 3 {
			t.notef("%s is the %q of the rows above it, so a filter leaves out rows with that label", l.where, l.text)
		}
	}
	if t.empty && t.leavesOutEmptyRows() { // the decoder skips them unless all columns can be null
		var filled []string
		for _, c := range t.Columns {
			filled = append(filled, c.Ref()+" != nil")
		}
		conditions = append(conditions, "("+strings.Join(filled, " || ")+")")
		t.notef(EmptyRowsNote)
	}
	if t.labeled != nil {
		conditions = append(conditions, t.labeled.alwaysRead())
	}
	t.Filter = strings.Join(conditions, " && ")
	for _, note := range []string{t.doubt, t.misfit} {
		if note != "" {
			t.notef("%s", note)
		}
	}
}

func (s *Source) leavesOutEmptyRows() bool {
	return s.query && (s.full || s.isLarge()) && len(s.Columns) > 1
}

// MayHideEmptyRows reports whether a query must leave out empty rows itself, because the check has met none for Filter.
func (s *Source) MayHideEmptyRows() bool {
	return s.Format == "csv" && s.Topic == "" && s.leavesOutEmptyRows() && !slices.Contains(s.Notes, EmptyRowsNote)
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
