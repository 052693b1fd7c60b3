package expr

import (
	"time"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// Limits on what Compile accepts, so that a hostile expression costs little.
const (
	MaxSourceBytes  = 16 << 10 // length of the text, without the lists of literals after `in`
	MaxNodes        = 10_000   // nodes of the syntax tree
	MaxDepth        = 64       // nesting; a chain of operators of one level is not nesting
	MaxPatternBytes = 1 << 10  // length of a regular expression
	MaxValueBytes   = 1 << 20  // length of a string that repeat, replace or concat may build
)

// Options configures Compile. The zero value imposes no restrictions.
type Options struct {
	// Deterministic rejects now(): the result must depend on the row alone.
	Deterministic bool
	// Want is the kind that the expression must have, for instance Bool for a
	// filter. Invalid means any. An int64 expression is accepted for Float64 and
	// converted, and a JSON array for List.
	Want columnar.Kind
	// Objects accepts an expression whose value is an object. The program then has
	// Members, and its values are lists of one element, the object, or null if that is null. If Want is JSON, an object
	// or a map becomes json instead, in which the values that were read from JSON keep their text.
	Objects bool
	// Zone is the default time zone of time functions; nil means UTC.
	Zone *time.Location
	// MaxWork, if positive, bounds the work for one row, and that for the constant parts in Compile. A row
	// that would exceed it fails. A unit is about a byte that a function reads or writes, and a regular
	// expression takes the size of its program for each byte. Such a program runs in Rows mode.
	MaxWork int64
	// UntypedJSON lets JSON be used without a conversion, as inside a closure: value.n > 1. Each row is then typed by
	// itself, which is slower, and a value that does not fit is a row error.
	UntypedJSON bool

	results *map[*Call]string // see CompileAround; a pointer keeps Options comparable
	part    ast.Node          // if not nil, it is compiled in place of the whole text; see CompileBounds
	// floatLiterals makes an expression of literals, such as 1 + 0.15, a float64 even next to a decimal. It is set
	// where decimals cannot serve: beside untyped JSON, and if a constant is too large for one.
	floatLiterals bool
	noFold        bool // in tests: leave operations on constants to the evaluation
}

// Mode is how a program is evaluated.
type Mode string

// The modes of evaluation.
const (
	Columns Mode = "columns" // loops over whole columns
	Rows    Mode = "rows"    // row by row, mostly because a part works on untyped values
)
