package infer

import (
	"fmt"

	"github.com/millrace/millrace/internal/notation"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators/columnar"
)

// This file keeps values as written in a query that may be unable to start again. Its types leave room for the
// notations that are likely to come, and a row fails only if its value would be altered.

// expected returns the notations for which TypeFor chooses a type. Where 2.5 has come, 3.0 and 2.50 are likely.
func (s *Source) expected(c *Column, use question.Use) notation.Set {
	if s.Live && s.Format != "json" && use&^question.Grouped == 0 && c.seen.Has(notation.Fractions) {
		return c.seen | notation.Fractions | notation.Padded
	}
	return c.seen
}

// Altered returns those notations of Unseen for which TypeFor would choose another type, although they may decode.
func (s *Source) Altered(c *Column, use question.Use) (altered notation.Set) {
	typ := s.TypeFor(c, use)
	if len(c.Values) == 0 && typ.Kind == columnar.String && use&(question.Numeric|question.Sorted) != 0 {
		return notation.Numbers // they would be compared as text
	}
	watched := s.Unseen(c, use) &^ notation.Missing
	if c.seen.Has(notation.Bare) { // JSON's own numbers need only keep their value
		watched &^= notation.Numbers &^ notation.Long
	}
	for one := notation.Set(1); one != 0; one <<= 1 {
		seen := s.expected(c, use) | one
		if one == notation.Padded { // 3.10 also brings its places
			seen |= notation.Fractions
		}
		if watched.Has(one) && s.typeFor(c, seen, use).Values() != typ.Values() {
			altered |= one
		}
	}
	return altered
}

// ExprFor returns the Expr of a log's field. No decoder sees its integers, so it fails those that it would alter.
func (s *Source) ExprFor(c *Column, use question.Use) string {
	if !s.Live || !s.logfmt || c.Type.Kind != columnar.Int64 || use&question.Numeric != 0 {
		return c.Expr
	}
	return fmt.Sprintf("regex_match(line, `(?:^| )%s=(?:\\+|-0|0\\d|-?\\d+[.eE])`) ? fail(%q) : %s",
		c.Name(), c.Name()+" would not stay as written as an integer", c.Expr)
}
