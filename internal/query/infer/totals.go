package infer

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// maxLabels limits the labels that a filter lists, and maxTimeLabels those in place of a time, as one for each day.
const (
	maxLabels     = 100
	maxTimeLabels = 20_000
)

// notedLabels limits those that get a note.
const notedLabels = 3

// The relative errors up to which a number is a sum, and up to which it may be one of figures that were rounded.
const (
	exactSum = 1e-9
	nearSum  = 0.005
)

// label is a text with which rows call themselves totals.
type label struct {
	column   int
	text     string
	where    string // its first row
	lastLine int64
	wrong    bool // one of its rows is not the sum of rows above it
	likely   bool // its text, or a row that is nearly such a sum, suggests totals all the same
}

func (l *label) finding() Finding {
	return Finding{Kind: LeftOutTotals, remedy: countTotals}.that("%s is the %q of the rows above it, so a filter leaves out rows with that label", l.where, l.text)
}

// totalsFinder looks for the rows of totals and subtotals in a spreadsheet's table. Read as rows, they multiply every
// sum. But Total is also a company, and Colgate Total a product. So a row holds totals only if its whole label is
// Total, Subtotal or Grand total, and all its numbers are sums of the rows above it.
type totalsFinder struct {
	// loose is the option totals=true. Any label of notation.IsTotal will then do, with a sum in any one column.
	loose  bool
	summed []bool            // by column
	times  []bool            // by column
	marks  [2]scalar.Numbers // with the likelier decimal mark first

	labels  []*label
	doubt   *Finding // on the first row that may hold totals and is not left out
	scanned int      // rows of all files

	file   string
	*sheet // the current file; nil before the first
}

func (s *Source) newTotalsFinder(columns []*Column) totalsFinder {
	t := totalsFinder{loose: s.GuessesTotals(), marks: [2]scalar.Numbers{{Point: '.'}, {Point: ','}}}
	if s.options["decimal"] == "," {
		slices.Reverse(t.marks[:])
	}
	for _, c := range columns {
		t.times = append(t.times, c.isTime())
		t.summed = append(t.summed, !c.isTime() && (!t.loose || c.isNumeric() || len(c.Values) == 0))
	}
	return t
}

// sheet is what a totalsFinder knows of one file.
type sheet struct {
	name       string // for messages
	rows       int
	sums, last []float64            // by column; sums omits the totals, and last has NaN for no number
	closed     []float64            // sums at the latest total
	atLabel    map[*label][]float64 // sums at the latest row of each
	line       int64                // of the last row
	lastLabel  *label               // of the last row, or nil
}

func newSheet(name string, columns int) *sheet {
	return &sheet{name: name, sums: make([]float64, columns), last: make([]float64, columns), atLabel: map[*label][]float64{}}
}

// CanHaveTotals reports whether rows of totals are looked for.
func (s *Source) CanHaveTotals() bool {
	return s.Guessed() && s.Format == "csv" && s.Topic == "" && s.sample.hints.Options["totals"] != "false"
}

// GuessesTotals reports whether the query has totals=true.
func (s *Source) GuessesTotals() bool { return s.sample.hints.Options["totals"] == "true" }

// HoldsTimes reports whether a column has times, or a part of the event time.
func (s *Source) HoldsTimes(c *Column) bool { return c.isTime() || s.InEventTime(c) }

func (t *totalsFinder) add(file string, b *columnar.Batch) {
	if file != t.file {
		t.endFile()
		t.file = file
		t.sheet = newSheet(filepath.Base(file), len(t.summed))
	}
	for row := range b.Rows {
		if slices.ContainsFunc(b.Cols, func(c arrow.Array) bool { return isFilled(textAt(c, row)) }) {
			t.addRow(b, row)
		}
	}
}

// addRow makes a row the last one of the current file.
func (t *totalsFinder) addRow(b *columnar.Batch, row int) {
	t.rows++
	t.scanned++
	t.line = fileline.Line(b.Pos.Offset[row])
	for i := range t.last {
		t.last[i] = t.numberAt(b, i, row)
	}
	t.lastLabel = t.labelOf(b, row)
	if l := t.lastLabel; l != nil {
		closes := t.isSum(l, nearSum, false) || notation.IsSubtotal(l.text) || t.times[l.column]
		if !t.isSum(l, exactSum, !t.loose) {
			l.wrong = true
			l.likely = l.likely || closes || notation.IsBareTotal(l.text)
			if t.isSum(l, exactSum, false) {
				t.doubtf(guessTotals, "%s is called %q, but counts, because only some of its numbers are sums", t.where(), l.text)
			}
		}
		l.lastLine = max(l.lastLine, t.line)
		if closes {
			t.closed = slices.Clone(t.sums)
			t.atLabel[l] = t.closed
			return
		}
	}
	for i, n := range t.last {
		if !math.IsNaN(n) {
			t.sums[i] += n
		}
	}
}

// isSum reports whether the last row adds up the whole file, or the rows since the last total or the last with a label.
func (t *sheet) isSum(l *label, tolerance float64, all bool) bool {
	return t.addsUp(nil, tolerance, all) || t.addsUp(t.closed, tolerance, all) || t.addsUp(t.atLabel[l], tolerance, all)
}

// addsUp reports whether some or all numbers of the last row are the sums of the rows since the sums were those given.
// nil is the start of the file. Zeros alone prove nothing.
func (t *sheet) addsUp(since []float64, tolerance float64, all bool) (found bool) {
	for i, last := range t.last {
		sum := t.sums[i]
		if since != nil {
			sum -= since[i]
		}
		switch {
		case math.IsNaN(last):
		case math.Abs(sum-last) <= tolerance*cmp.Or(math.Abs(last), 1):
			found = found || last != 0
		case all:
			return false
		}
	}
	return found
}

// labelOf returns the label with which a row calls itself a total, or nil.
func (t *totalsFinder) labelOf(b *columnar.Batch, row int) *label {
	for column, number := range t.last {
		if !math.IsNaN(number) || !notation.IsTotal(textAt(b.Cols[column], row)) {
			continue
		}
		text := strings.ToValidUTF8(string(textAt(b.Cols[column], row)), "\ufffd") // a filter must spell it, and fails on its row
		if !t.loose && !notation.IsPlainTotal(text) {
			t.doubtOtherLabel(text, column)
			continue
		}
		if at := slices.IndexFunc(t.labels, func(l *label) bool { return l.column == column && l.text == text }); at >= 0 {
			return t.labels[at]
		}
		if len(t.labels) >= maxLabels && (!t.times[column] || len(t.labels) >= maxTimeLabels) {
			t.doubtf(remedy{}, "more than %d labels look like those of totals, such as %.40q in %s; if they are, filter out the rest", maxLabels, text, t.where())
			return nil
		}
		t.labels = append(t.labels, &label{column: column, text: text, where: t.where()})
		return t.labels[len(t.labels)-1]
	}
	return nil
}

// doubtOtherLabel notes a row with a label such as Sum or East Total, if it looks like totals.
func (t *totalsFinder) doubtOtherLabel(text string, column int) {
	const counts = "%s is called %q, and counts like any other row"
	switch {
	case t.doubt != nil:
	case t.isSum(nil, exactSum, false), t.times[column]:
		t.doubtf(guessTotals, counts, t.where(), text)
	case t.isSum(nil, nearSum, false), notation.IsBareTotal(text):
		t.doubtf(remedy{pipeline: guessTotals.pipeline}, counts, t.where(), text)
	}
}

func (t *sheet) where() string {
	return fmt.Sprintf("line %d of %s", t.line, t.name)
}

func (t *totalsFinder) doubtf(r remedy, format string, args ...any) {
	if t.doubt == nil {
		t.doubt = new(Finding{remedy: r}.that(format, args...))
	}
}

func (t *totalsFinder) doubtLabel(l *label) {
	if l.likely {
		t.doubtf(remedy{}, "rows such as %s are called %q, but not all are sums of the rows above them; if they hold totals, filter them out", l.where, l.text)
	}
}

// endFile judges the last row of the current file.
func (t *totalsFinder) endFile() {
	if t.sheet == nil {
		return
	}
	switch l := t.lastLabel; {
	case l != nil && l.wrong && t.rows > 2 && notation.IsBareTotal(l.text) && !t.times[l.column]:
		t.doubtf(remedy{}, "the last row, %s, is called %q; if it holds totals, filter it out", t.where(), l.text)
	case l == nil && t.addsUp(t.last, exactSum, false) && t.rows > 4: // the sums include that row
		t.doubtf(remedy{}, "the last row, %s, has the sum of the rows above it; if it holds totals, filter it out", t.where())
	}
}

// textAt returns nil unless a column has text. The caller must not change the bytes.
func textAt(a arrow.Array, row int) []byte {
	switch a := a.(type) {
	case *array.String:
		text := a.Value(row)
		return unsafe.Slice(unsafe.StringData(text), len(text))
	case *array.Binary:
		return a.Value(row)
	}
	return nil
}

// numberAt returns a finite number in the column's own scale, and NaN for anything else.
func (t *totalsFinder) numberAt(b *columnar.Batch, column, row int) float64 {
	n := math.NaN()
	if !t.summed[column] || b.Cols[column] == nil || b.Cols[column].IsNull(row) {
		return n
	}
	switch a := b.Cols[column].(type) {
	case *array.Int64:
		n = float64(a.Value(row))
	case *array.Decimal64:
		n = float64(a.Value(row))
	case *array.Float64:
		n = a.Value(row)
	default:
		n = t.parse(textAt(a, row))
	}
	if math.IsInf(n, 0) {
		return math.NaN()
	}
	return n
}

func (t *totalsFinder) parse(text []byte) float64 {
	if n, end := jsonscan.ShortDigits(text, 0); end > 0 && end == len(text) {
		return float64(n)
	}
	if text = scalar.Trim(text); len(text) == 0 || unicode.IsLetter(rune(text[0])) && text[0] < utf8.RuneSelf {
		return math.NaN()
	}
	for i := range t.marks {
		if n, err := t.marks[i].Float(text); err == nil {
			return n
		}
	}
	return math.NaN()
}
