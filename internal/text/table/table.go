// Package table aligns text in columns, by the width that it takes on a terminal. It escapes nothing.
package table

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// gap separates two columns.
const gap = "  "

// Layout holds the widths of a table's columns. They only grow, so rows that are printed in portions stay aligned.
type Layout struct {
	widths []int
	right  []bool
}

// New returns a layout with a column for each element of right, which says whether the column is aligned on the right.
func New(right []bool) *Layout { return &Layout{widths: make([]int, len(right)), right: right} }

// Fit widens the columns to hold rows. It returns the first column that has grown, or else the number of columns.
func (l *Layout) Fit(rows ...[]string) (first int) {
	first = len(l.widths)
	for _, row := range rows {
		for i, cell := range row {
			if n := Width(cell); n > l.widths[i] {
				l.widths[i], first = n, min(first, i)
			}
		}
	}
	return first
}

// Line returns a row that Fit has seen, without spaces at its end.
func (l *Layout) Line(row []string) string {
	var line strings.Builder
	for i, cell := range row {
		pad := strings.Repeat(" ", l.widths[i]-Width(cell))
		if l.right[i] {
			cell, pad = pad, cell
		}
		line.WriteString(cell + pad + gap)
	}
	return strings.TrimRight(line.String(), " ")
}

// Text fits rows and returns their lines.
func (l *Layout) Text(rows [][]string) string {
	l.Fit(rows...)
	var text strings.Builder
	for _, row := range rows {
		text.WriteString(l.Line(row) + "\n")
	}
	return text.String()
}

// Left returns the lines of rows, with every column aligned on the left. The first row must have all columns.
func Left(rows [][]string) string {
	if len(rows) == 0 {
		return ""
	}
	return New(make([]bool, len(rows[0]))).Text(rows)
}

// Width returns the terminal columns that s occupies: two for East Asian characters and emoji, none for combining marks.
func Width(s string) int {
	const firstCombining = 0x300 // no character below it is wide either
	n := 0
	for _, r := range s {
		switch {
		case r < firstCombining:
			n++
		case unicode.In(r, unicode.Mn, unicode.Me):
		case isWide(width.LookupRune(r).Kind()):
			n += 2
		default:
			n++
		}
	}
	return n
}

func isWide(k width.Kind) bool { return k == width.EastAsianWide || k == width.EastAsianFullwidth }
