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

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
)

// maxLabels limits the labels that a filter lists.
const maxLabels = 100

// notedLabels limits those that get a note.
const notedLabels = 3

// The relative errors up to which a number is a sum, and up to which it may be one of figures that were rounded.
const (
	exactSum = 1e-9
	nearSum  = 0.005
)

// label is a text with which rows call themselves totals.
type label struct {
	column int
	text   string
	where  string // its first row
	wrong  bool   // one of its rows is not the sum of rows above it
	likely bool   // its text, or a row that is nearly such a sum, suggests totals all the same
}

// TotalsLeftOut ends the note on a label whose rows are left out.
const TotalsLeftOut = "leaves out rows with that label"

func (l *label) note() string {
	return fmt.Sprintf("%s is the %q of the rows above it, so a filter %s", l.where, l.text, TotalsLeftOut)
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

	parsers []func(string) float64 // by column, if a live query has its numbers as text

	file   string
	*sheet // the current file; nil before the first
}

// sheet is what a totalsFinder knows of one file.
type sheet struct {
	name        string // for messages
	rows        int
	sums, last  []float64            // by column; sums omits the totals
	closed      []float64            // sums at the latest total
	atLabel     map[*label][]float64 // sums at the latest row of each
	line        int64                // of the last row
	lastLabel   *label               // of the last row, or nil
	lastIsTotal bool                 // the last row is the sum of all above it
}

func newSheet(name string, columns int) *sheet {
	return &sheet{name: name, sums: make([]float64, columns), last: make([]float64, columns), atLabel: map[*label][]float64{}}
}

// CanHaveTotals reports whether rows of totals are looked for.
func (s *Source) CanHaveTotals() bool {
	return s.Guessed() && s.Format == "csv" && s.Topic == "" && s.sample.hints.Options["totals"] != "false"
}

// HoldsTimes reports whether a column has times, or a part of the event time.
func (s *Source) HoldsTimes(c *Column) bool { return c.isTime() || s.InEventTime(c) }

func (t *totalsFinder) add(file string, b *columnar.Batch) {
	if t.Format != "csv" {
		return
	}
	if file != t.file {
		t.endFile()
		t.file = file
		t.sheet = newSheet(filepath.Base(file), len(t.Columns))
	}
	looks := t.CanHaveTotals()
	for row := range b.Rows {
		if isEmptyRow(b, row) {
			t.empty = true
		} else if looks {
			t.addRow(b, row)
		}
	}
}

// addRow makes a row the last one of the current file.
func (t *totalsFinder) addRow(b *columnar.Batch, row int) {
	t.rows++
	t.scanned++
	t.line = b.Pos.Offset[row]
	for i := range t.last {
		t.last[i] = t.numberAt(b, i, row)
	}
	t.lastIsTotal = t.addsUp(nil, exactSum)
	t.lastLabel = t.labelOf(b, row)
	if l := t.lastLabel; l != nil {
		within := func(tolerance float64) bool {
			return t.addsUp(nil, tolerance) || t.addsUp(t.closed, tolerance) || t.addsUp(t.atLabel[l], tolerance)
		}
		closes := within(nearSum) || notation.IsSubtotal(l.text)
		if !within(exactSum) {
			l.wrong = true
			l.likely = l.likely || closes || notation.IsBareTotal(l.text)
		}
		if closes {
			t.closed = slices.Clone(t.sums)
			t.atLabel[l] = t.closed
			return
		}
	}
	for i, n := range t.last {
		t.sums[i] += n
	}
}

// addsUp reports whether the last row has, in some column, the sum of the rows since the sums were
// those given. nil is the start of the file.
func (t *sheet) addsUp(since []float64, tolerance float64) bool {
	for i, last := range t.last {
		sum := t.sums[i]
		if since != nil {
			sum -= since[i]
		}
		if last != 0 && math.Abs(sum-last) <= tolerance*math.Abs(last) {
			return true
		}
	}
	return false
}

// labelOf returns the label with which a row calls itself a total, or nil.
func (t *totalsFinder) labelOf(b *columnar.Batch, row int) *label {
	for column, number := range t.last {
		if number != 0 {
			continue
		}
		cell := textAt(b.Cols[column], row)
		if !notation.IsTotal(cell) {
			continue
		}
		text := string(cell)
		if at := slices.IndexFunc(t.labels, func(l *label) bool { return l.column == column && l.text == text }); at >= 0 {
			return t.labels[at]
		}
		if len(t.labels) == maxLabels {
			t.doubtf("more than %d labels look like those of totals, such as %.40q in %s; if they are, filter out the rest", maxLabels, text, t.where())
			return nil
		}
		t.labels = append(t.labels, &label{column: column, text: text, where: t.where()})
		return t.labels[len(t.labels)-1]
	}
	return nil
}

// reject looks at a row that does not decode, as when its label is in a column of dates.
func (t *totalsFinder) reject(file string, line int64, raw []byte, cause error) {
	if !t.CanHaveTotals() || t.misfit != "" && !t.query {
		return
	}
	isBlamed := func(field string) bool {
		return notation.IsTotal([]byte(field)) && strings.Contains(cause.Error(), field)
	}
	for _, fields := range split([]string{string(raw)}, []rune(cmp.Or(t.options["delimiter"], ","))[0]) {
		switch i := slices.IndexFunc(fields, isBlamed); {
		case i < 0:
		case t.query:
			if m := blame.FindStringSubmatch(cause.Error()); m != nil && t.column(m[1]) != nil {
				t.NonRows, t.labeled = append(t.NonRows, string(raw)), t.column(m[1])
				t.misfit = cmp.Or(t.misfit, fmt.Sprintf("line %d of %s has %q in place of a value of %s, so such rows are left out", line, file, fields[i], m[1]))
			}
		default:
			t.misfit = fmt.Sprintf("line %d of %s is called %q and does not fit the schema, so it goes to errors and is in no sum; if it holds totals, that is right",
				line, file, fields[i])
		}
	}
}

func (t *sheet) where() string {
	return fmt.Sprintf("line %d of %s", t.line, t.name)
}

func (t *totalsFinder) doubtf(format string, args ...any) {
	if t.doubt == "" {
		t.doubt = fmt.Sprintf(format, args...)
	}
}

func (t *totalsFinder) doubtLabel(l *label) {
	if l.likely && t.doubt == "" {
		t.doubtf("rows such as %s are called %q, but not all are sums of the rows above them; if they hold totals, filter them out", l.where, l.text)
	}
}

// endFile judges the last row of the current file.
func (t *totalsFinder) endFile() {
	if t.sheet == nil {
		return
	}
	switch l := t.lastLabel; {
	case l != nil && l.wrong && t.rows > 2 && notation.IsBareTotal(l.text):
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
		if l.wrong {
			t.wrongLabels = append(t.wrongLabels, *l)
		}
		t.doubtLabel(l)
		if l.wrong || t.scanned < 3 {
			continue
		}
		cell := t.Columns[l.column].Ref()
		if t.Columns[l.column].Type.Nullable {
			cell = "(" + cell + ` ?? "")`
		}
		conditions = append(conditions, cell+" != "+strings.ReplaceAll(strconv.Quote(l.text), "${", `\u0024{`))
		if len(conditions) <= notedLabels {
			t.notef("%s", l.note())
		}
	}
	if t.empty && t.sample.thorough && t.LeavesOutEmptyRows() { // a pipeline's decoder skips them unless all columns can be null
		var filled []string
		for _, c := range t.Columns {
			if c.Type.Kind == columnar.String {
				filled = append(filled, "trim(string("+c.Ref()+`) ?? "") != ""`) // the query can give it another type
			} else {
				filled = append(filled, c.Ref()+" != nil")
			}
		}
		conditions = append(conditions, "("+strings.Join(filled, " || ")+")")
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

// LeavesOutEmptyRows reports whether a query takes a row with only blank fields for no row.
func (s *Source) LeavesOutEmptyRows() bool {
	return s.Format == "csv" && s.Topic == "" && (s.full || s.isLarge() || s.Live) && len(s.Columns) > 1
}

func isEmptyRow(b *columnar.Batch, row int) bool {
	for _, c := range b.Cols {
		if text, ok := c.(*array.String); !c.IsNull(row) && (!ok || strings.TrimSpace(text.Value(row)) != "") {
			return false
		}
	}
	return true
}

// textAt returns nil unless a column has text.
func textAt(a arrow.Array, row int) []byte {
	switch a := a.(type) {
	case *array.String:
		offsets := a.ValueOffsets()
		return a.ValueBytes()[offsets[row]-offsets[0] : offsets[row+1]-offsets[0]]
	case *array.Binary:
		return a.Value(row)
	}
	return nil
}

// numberAt returns a number in the column's own scale, and 0 for anything else.
func (t *totalsFinder) numberAt(b *columnar.Batch, column, row int) (n float64) {
	if b.Cols[column] == nil || b.Cols[column].IsNull(row) {
		return 0
	}
	text := ""
	switch a := b.Cols[column].(type) {
	case *array.Int64:
		n = float64(a.Value(row))
	case *array.Decimal64:
		n = float64(a.Value(row))
	case *array.Float64:
		n = a.Value(row)
	case *array.String:
		text = a.Value(row)
	case *array.Binary:
		text = a.ValueString(row)
	}
	if text != "" && t.parsers != nil && t.parsers[column] != nil {
		n = t.parsers[column](text)
	}
	if math.IsInf(n, 0) || math.IsNaN(n) {
		return 0
	}
	return n
}
