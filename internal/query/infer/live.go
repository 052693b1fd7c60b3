package infer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// This file is for a query that may be unable to start again. A row fails only if its value would be altered.

// takesAnyPlaces reports whether fractions pass through as json. They are numbers in the answer either way, but a
// decimal would fail a later one with more places.
func (s *Source) takesAnyPlaces(c *Column, seen notation.Set, use question.Use) bool {
	if !s.Live || use != question.Shown || s.options["decimal"] != "" || !seen.Has(notation.Fractions) {
		return false
	}
	if s.Format == "json" {
		return c.Type.Kind == columnar.Decimal && !seen.Has(notation.Quoted)
	}
	return s.Format == "csv" && c.isNumeric() && seen.Within(notation.Numbers|notation.Missing)
}

// WithFractions returns a copy of s in which a column of integers or decimals is a float64. It returns nil for other
// columns, and for identifiers and long numbers, which a float could round.
func (s *Source) WithFractions(c *Column) *Source {
	exact := c.Type.Kind == columnar.Int64 || c.Type.Kind == columnar.Decimal
	if !exact || c.seen.Has(notation.Long|notation.Precise) || c.Named(labelWords...) || s.Key != nil || s.InEventTime(c) || s.Format == "lines" && !s.logfmt {
		return nil
	}
	wider := *c
	wider.Type = columnar.Type{Kind: columnar.Float64, Nullable: true}
	wider.widened = true
	if s.logfmt {
		wider.Expr, _ = c.convertedTo(wider.Type) // it knows that type
	}
	with := *s
	with.Columns = slices.Clone(s.Columns)
	with.Columns[slices.Index(s.Columns, c)] = &wider
	return &with
}

// TypeWith returns the type that a column would have if the sample had a value too. ok is false if there is none, or bad is nil.
func (s *Source) TypeWith(bad *diagnosis.BadValue) (_ columnar.Type, ok bool) {
	if bad == nil || s.column(bad.Column) == nil || !s.Guessed() || bad.Text == "" || s.Format != "csv" && s.Format != "json" {
		return columnar.Type{}, false
	}
	c, v := s.column(bad.Column), s.sample.survey
	if v == nil {
		v = s.newSurvey()
	}
	f := &field{path: c.Path}
	if i := slices.IndexFunc(s.cells, func(cell *Column) bool { return cell.Name() == bad.Column }); i >= 0 {
		f = v.cells[i]
	}
	next, err := v.guessWith(append(slices.Clip(s.sample.examples), example{field: f, value: bad.Text}))
	if err != nil || next.column(bad.Column) == nil || !maps.Equal(next.options, s.options) {
		return columnar.Type{}, false
	}
	return next.TypeFor(next.column(bad.Column), s.sample.hints.Use(c)), true
}

// Altered returns those notations of Unseen that may decode, but would lose their meaning.
func (s *Source) Altered(c *Column, use question.Use) (altered notation.Set) {
	typ := s.TypeFor(c, use)
	if len(c.Values) == 0 && typ.Kind == columnar.String && use&(question.Numeric|question.Sorted) != 0 {
		return notation.Numbers // they would be compared as text
	}
	watched := s.Unseen(c, use) &^ notation.Missing
	switch {
	case typ.Kind == columnar.JSON && s.Format == "csv":
		return watched &^ notation.Numbers
	case c.widened && !use.Visible():
		return notation.Long
	case typ != c.Type || !c.isNumeric() || !use.Visible():
		return 0
	}
	for one := notation.Set(1); one != 0; one <<= 1 {
		seen := c.seen | one
		if one == notation.Padded && !seen.Has(notation.Places(2)) { // 3.10 also brings its places
			seen |= notation.Places(2)
		}
		mayMerge := use&question.Grouped != 0 && c.mayHoldLabels(seen) && !c.mayHoldLabels(c.seen)
		if one == notation.Code || c.holdsLabels(seen) || mayMerge {
			altered |= one
		}
	}
	return altered & watched
}

// ExprFor returns the Expr of a log's field. No decoder sees its numbers, so it fails those that it would alter.
func (s *Source) ExprFor(c *Column, use question.Use) string {
	if !s.Live || !s.logfmt || !c.isNumeric() || use.OnlyQuantity() {
		return c.Expr
	}
	altered := `\+|-0|0\d|-?\d+[.eE]`
	if c.Type.Kind == columnar.Float64 {
		altered = `0\d|-?\d{16}`
		if s.Altered(c, use).Has(notation.Padded) {
			altered += `|\d+\.\d+0\b`
		}
		if c.widened {
			altered += `|\+|-?\d+[eE]`
		}
	}
	return fmt.Sprintf("regex_match(line, `(?:^| )%s=(?:%s)`) ? fail(%q) : %s",
		c.Name(), altered, c.Name()+" would not stay as written as a number", c.Expr)
}
