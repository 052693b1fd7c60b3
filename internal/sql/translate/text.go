// Package translate turns SQL's expressions into those of a pipeline, with PostgreSQL's meaning. Their names must have been
// resolved to columns. It asks package expr for types.
package translate

import "github.com/millrace/millrace/internal/sql/syntax"

// A Text is an expression or another setting of an operator, with the SQL that it comes from.
type Text struct {
	Code string
	// Shown is Code as a pipeline file would have it, with variables unexpanded. It is empty if there are none.
	Shown string
	// Derived is set if Code was computed from a variable in a way that Shown cannot express.
	Derived bool
	// Origins lists parts of Code, each before those that contain it.
	Origins []Origin
}

// An Origin ties the runes [From, To) of a Text's code to their SQL.
type Origin struct {
	From, To int
	SQL      syntax.Span
}
