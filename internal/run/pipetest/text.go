package pipetest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/text/table"
	"github.com/millrace/millrace/operators/columnar"
)

// String returns newline-terminated lines that describe each failure, or "" if the test passed.
func (r *Report) String() string {
	var b strings.Builder
	way := ""
	if r.Way != AsWritten {
		way = ", " + r.Way.String()
	}
	if r.Way == Interleaved {
		way += fmt.Sprintf(" by seed %d", r.Seed)
	}
	if r.Stopped != nil {
		fmt.Fprintf(&b, "%s: the pipeline stopped%s: %v\n", r.StoppedAt, way, r.Stopped)
	}
	for _, c := range r.Checks {
		if len(c.Differences) > 0 {
			fmt.Fprintf(&b, "%s: sink %s is not as expected%s\n", c.Expected.Pos, c.Expected.Node.Name, way)
			c.table(&b)
		}
		for _, cause := range c.causes {
			fmt.Fprintf(&b, "  %s\n", cause)
		}
	}
	return b.String()
}

// table prints the differences: - for a missing row, + for an unexpected one, ~ for a changed
// one.
func (c *Check) table(to *strings.Builder) {
	columns := c.columns()
	want, got := texts(c.Expected.Batch), texts(c.Came)
	var rows [][]string
	line := func(mark string, cells []string, what string) {
		row := append(cells, what)
		row[0] = "  " + mark + " " + row[0]
		rows = append(rows, row)
	}
	var names []string
	for _, col := range columns {
		names = append(names, c.Came.Schema.Columns[col].Name)
	}
	line(" ", names, "")
	for _, d := range c.Differences {
		mark, what := "~", ""
		switch {
		case d.Came < 0:
			mark, what = "-", "did not come"
		case d.Expected < 0:
			mark, what = "+", "was not expected"
		}
		var cells []string
		for _, col := range columns {
			named := d.Expected >= 0 && slices.Contains(c.Expected.Each[d.Expected].Named, col)
			came := ""
			if d.Came >= 0 {
				came = got[d.Came][col]
			}
			if named {
				came = c.Expected.Each[d.Expected].Compared(col, came)
			}
			switch {
			case d.Came < 0 && !named:
				cells = append(cells, "")
			case d.Came < 0:
				cells = append(cells, c.cell(want[d.Expected][col], col))
			case named && !sameValue(c.Came.Schema.Columns[col].Type, want[d.Expected][col], came):
				cells = append(cells, c.cell(came, col)+", not "+c.cell(want[d.Expected][col], col))
			default:
				cells = append(cells, c.cell(came, col))
			}
		}
		line(mark, cells, what)
	}
	to.WriteString(table.Left(rows))
}

// columns returns the columns that any expected row names, or all if none does.
func (c *Check) columns() []int {
	var named []int
	for _, row := range c.Expected.Each {
		named = append(named, row.Named...)
	}
	if named == nil {
		for i := range c.Came.Schema.Columns {
			named = append(named, i)
		}
	}
	slices.Sort(named)
	return slices.Compact(named)
}

// cell formats a JSON value for the table. It unquotes strings unless that would be ambiguous.
func (c *Check) cell(value string, col int) string {
	var text string
	isText := c.Came.Schema.Columns[col].Type.Kind != columnar.JSON && json.Unmarshal([]byte(value), &text) == nil && value != "null"
	if !isText || text == "" || text == "null" || text != strings.TrimSpace(text) || strings.ContainsAny(text, "\t\n\r") {
		return value
	}
	return text
}
