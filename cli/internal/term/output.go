package term

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/internal/text/table"
)

// OutputFlag adds -o text|json.
func OutputFlag(c *cobra.Command, to *string) {
	*to = "text"
	c.Flags().StringVarP(to, "output", "o", "text", "text or json")
	OneOf(c, "output", to, "text", "json")
}

// PrintJSON prints v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// PrintTable prints rows in columns, right-aligning numeric ones. The first row is the header.
// Cells may hold any bytes: see Printable.
func PrintTable(w io.Writer, rows [][]string) error {
	rows = printableRows(rows)
	right := slices.Repeat([]bool{len(rows) > 1}, len(rows[0]))
	for _, row := range rows[1:] {
		for i, cell := range row {
			right[i] = right[i] && isNumber(cell)
		}
	}
	head, body, _ := strings.Cut(table.New(right).Text(rows), "\n")
	return style.Fprint(w, style.Bold(head), "\n", body)
}

// WrapLastColumn wraps the last column so that the table fits in width. Width 0 disables wrapping.
func WrapLastColumn(rows [][]string, width int) [][]string {
	last := len(rows[0]) - 1
	available := width
	for i := range last {
		widest := 0
		for _, row := range rows {
			widest = max(widest, table.Width(row[i]))
		}
		available -= widest + 2
	}
	if width == 0 || available < minWrap {
		return rows
	}
	var wrapped [][]string
	for _, row := range rows {
		for i, line := range WrapText(row[last], available) {
			part := make([]string, last+1)
			if i == 0 {
				copy(part, row)
			}
			part[last] = line
			wrapped = append(wrapped, part)
		}
	}
	return wrapped
}

// minWrap is the narrowest column worth wrapping; below it the terminal wraps instead.
const minWrap = 20

// WrapText wraps text at spaces. A word longer than width gets its own line.
func WrapText(text string, width int) []string {
	var lines []string
	line, at := "", 0
	for _, word := range strings.Fields(text) {
		n := table.Width(word)
		switch {
		case line == "":
			line, at = word, n
		case at+1+n > width:
			lines = append(lines, line)
			line, at = word, n
		default:
			line, at = line+" "+word, at+1+n
		}
	}
	return append(lines, line)
}

func printableRows(rows [][]string) [][]string {
	all := make([][]string, len(rows))
	for r, row := range rows {
		all[r] = make([]string, len(row))
		for i, cell := range row {
			all[r][i] = Printable(cell)
		}
	}
	return all
}

func isNumber(s string) bool { return strings.Trim(s, "0123456789.,- ") == "" }

// Quantity formats n with separators and a regular noun: 1 row, 1 234 rows.
func Quantity(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Thousands(n) + " " + noun
}

// Thousands formats n with separators: 1 234 567.
func Thousands(n int64) string {
	s := fmt.Sprint(n)
	sign := ""
	if n < 0 {
		sign, s = "-", s[1:]
	}
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + " " + s[i:]
	}
	return sign + s
}

// Plural returns n followed by one or many.
func Plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// PrintList prints values as JSON or rows as a table.
func PrintList(w io.Writer, output string, values any, rows [][]string) error {
	if output == "json" {
		return PrintJSON(w, values)
	}
	return PrintTable(w, rows)
}
