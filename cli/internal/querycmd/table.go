package querycmd

import (
	"io"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/internal/text/table"
	"github.com/millrace/millrace/operators/columnar"
)

// pageRows is how many rows are aligned together.
const pageRows = 10_000

// aligned is an ask.Writer of a table. It repeats the heading only when a column has to widen.
type aligned struct {
	to      io.Writer
	zone    *time.Location // of timestamps
	columns []columnar.Column
	heading []string
	layout  *table.Layout
	rows    [][]string
	printed bool
}

func (t *aligned) Begin(schema *columnar.Schema) error {
	*t = aligned{to: t.to, zone: t.zone, columns: schema.Columns}
	var numeric []bool
	for _, c := range schema.Columns {
		k := c.Type.Kind
		t.heading = append(t.heading, term.Printable(c.Name))
		numeric = append(numeric, k == columnar.Int64 || k == columnar.Float64 || k == columnar.Decimal)
	}
	t.layout = table.New(numeric)
	return nil
}

func (t *aligned) Write(b *columnar.Batch) error {
	for row := range b.Selected() {
		cells := make([]string, len(t.columns))
		for i, c := range t.columns {
			cells[i] = term.Printable(cell(c.Type, b.Cols[i], int(row)))
			if c.Type.Kind == columnar.Timestamp {
				cells[i] = inZone(cells[i], t.zone)
			}
		}
		t.rows = append(t.rows, cells)
	}
	if len(t.rows) < pageRows {
		return nil
	}
	return t.Flush()
}

func cell(t columnar.Type, values arrow.Array, row int) string {
	if values.IsNull(row) {
		return "-"
	}
	if t.Kind != columnar.String && t.Kind != columnar.JSON {
		if text, err := codec.AppendJSON(nil, t, values, row); err == nil { // else NaN or infinite
			return strings.Trim(string(text), `"`)
		}
	}
	return values.ValueStr(row)
}

// inZone rewrites a time in UTC with a zone's offset. It keeps the digits of the fraction, so that a column stays aligned.
func inZone(text string, zone *time.Location) string {
	const seconds = "2006-01-02T15:04:05"
	at, err := time.Parse(time.RFC3339, text)
	at = at.In(zone)
	if _, offset := at.Zone(); err != nil || offset%60 != 0 { // RFC 3339 cannot express local mean time
		return text
	}
	return at.Format(seconds) + strings.TrimSuffix(text[len(seconds):], "Z") + at.Format("Z07:00")
}

func (t *aligned) Flush() error {
	if len(t.rows) == 0 {
		return nil
	}
	return t.print()
}

// Holds reports whether Discard still works after so many more rows.
func (t *aligned) Holds(rows int) bool { return len(t.rows)+rows < pageRows }

func (t *aligned) Discard() bool { return !t.printed }

func (t *aligned) End() error { return t.print() }

func (t *aligned) print() error {
	lines, widened := t.take()
	if widened || !t.printed {
		if err := style.Fprint(t.to, style.Bold(lines[0]), "\n"); err != nil {
			return err
		}
	}
	t.printed = true
	_, err := io.WriteString(t.to, strings.Join(append(lines[1:], ""), "\n"))
	return err
}

// take removes the waiting rows, and returns their lines below the heading.
func (t *aligned) take() (lines []string, widened bool) {
	rows := append([][]string{t.heading}, t.rows...)
	t.rows = nil
	widened = t.layout.Fit(rows...) < len(t.heading)-1 // the last column moves no other
	for _, row := range rows {
		lines = append(lines, t.layout.Line(row))
	}
	return lines, widened
}

// screen is a table on a terminal, and an ask.Screen.
type screen struct {
	aligned
	term *term.Terminal
}

// Height leaves room for the heading, the number of further rows and the cursor.
func (s *screen) Height() int { return max(s.term.OutHeight()-3, 1) }

func (s *screen) Redraw(total int64) error {
	more := total - int64(len(s.rows))
	lines, _ := s.take()
	s.printed = true
	if more > 0 {
		lines = append(lines, "and "+term.Quantity(more, "more row"))
	}
	return s.term.Redraw(lines)
}
