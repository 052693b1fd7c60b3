package infer

import (
	"fmt"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// This file is for a query that may be unable to start again. A row fails only if its value would be altered.

// takesAnyPlaces reports whether fractions pass through as json. They are numbers in the answer either way, but a
// decimal would fail a later one with more places.
func (s *Source) takesAnyPlaces(c *Column, seen notation.Set, use question.Use) bool {
	return s.Live && s.Format == "csv" && use == question.Shown && c.isNumeric() && s.options["decimal"] == "" &&
		seen.Has(notation.Fractions) && seen.Within(notation.Numbers|notation.Missing)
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
	}
	return fmt.Sprintf("regex_match(line, `(?:^| )%s=(?:%s)`) ? fail(%q) : %s",
		c.Name(), altered, c.Name()+" would not stay as written as a number", c.Expr)
}
