package infer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
)

// This file leaves out what is no row of data: totals, a record of names, and a spreadsheet's empty rows.

// leaveOut sets the filter and the findings of a guess, which has the fields of the one that was surveyed.
func (t *totalsFinder) leaveOut(s *Source) {
	noted := 0
	for _, l := range t.labels {
		c := s.cells[l.column]
		text := c.Type.Kind == columnar.String
		switch {
		case !slices.Contains(s.Columns, c):
		case !text && !s.query:
			s.note(Finding{}, "%s is called %q and does not fit the schema, so it goes to errors and is in no sum; if it holds totals, that is right", l.where, l.text)
		case l.wrong && (text || !t.loose):
			wrong := *l
			wrong.column = slices.Index(s.Columns, c)
			s.wrongLabels = append(s.wrongLabels, wrong)
			t.doubtLabel(l)
		case !text:
			if c.noRows == nil {
				s.note(Finding{}, "%s has %q in place of a value of %s, so such rows are left out", l.where, l.text, c.Name())
			}
			s.leaveOutMisfit(c, l.text)
			s.lastTotal = max(s.lastTotal, l.lastLine)
		case t.scanned < 3:
			t.doubtf(remedy{}, "%s is called %q, but counts, because it only repeats one row", l.where, l.text)
		default:
			s.leaveOutLabel(c, l.text)
			noted++
			if noted <= notedLabels {
				s.Findings = append(s.Findings, l.finding())
			}
		}
	}
	if t.doubt != nil {
		s.Findings = append(s.Findings, *t.doubt)
	}
}

func (s *Source) leaveOutLabel(c *Column, label string) {
	cell := c.Ref()
	if c.Type.Nullable {
		cell = "(" + cell + ` ?? "")`
	}
	s.addFilter(cell + " != " + strings.ReplaceAll(strconv.Quote(label), "${", `\u0024{`))
}

// leaveOutMisfit is leaveOutLabel for a column in which the text does not decode. Its rows fail only if the query
// reads that column, so the filter gets a condition on it that is always true.
func (s *Source) leaveOutMisfit(c *Column, text string) {
	if c.noRows == nil {
		s.addFilter(fmt.Sprintf("(%s == nil || %[1]s != nil)", c.Ref()))
	}
	c.noRows = append(c.noRows, strings.TrimSpace(text))
}

// LeavesOut reports whether a value that has not decoded marks its row as one of totals or names.
// Nothing proves that a line which has come since the survey holds sums.
func (s *Source) LeavesOut(v *diagnosis.BadValue, line int64) bool {
	c := s.column(v.Column)
	return c != nil && slices.Contains(c.noRows, strings.TrimSpace(v.Text)) && (s.Topic != "" || line <= s.lastTotal)
}

// IsLabelForTime reports whether a label such as Total stands in place of a time. With totals=true, LeavesOut would hold.
func (s *Source) IsLabelForTime(v *diagnosis.BadValue) bool {
	c := s.column(v.Column)
	return s.CanHaveTotals() && c != nil && c.isTime() && notation.IsTotal([]byte(v.Text))
}

// LeavesOutMisfits reports whether LeavesOut holds for some value.
func (s *Source) LeavesOutMisfits() bool {
	return slices.ContainsFunc(s.Columns, func(c *Column) bool { return c.noRows != nil })
}

// LeavesOutEmptyRows reports whether a row with only blank fields is no row. As in a pipeline, that is so unless
// every column can be null.
func (s *Source) LeavesOutEmptyRows() bool {
	return s.Format == "csv" && s.Topic == "" && s.full && len(s.Columns) > 1
}

// filterEmptyRows is for the pipeline of a query, in which every column can be null.
func (s *Source) filterEmptyRows() {
	var filled []string
	for _, c := range s.Columns {
		if c.Type.Kind == columnar.String {
			filled = append(filled, "trim(string("+c.Ref()+`) ?? "") != ""`) // the query can give it another type
		} else {
			filled = append(filled, c.Ref()+" != nil")
		}
	}
	s.addFilter("(" + strings.Join(filled, " || ") + ")")
}

func (s *Source) addFilter(condition string) {
	if s.Filter != "" {
		s.Filter += " && "
	}
	s.Filter += condition
}
