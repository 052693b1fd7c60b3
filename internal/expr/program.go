package expr

import (
	"github.com/millrace/millrace/operators/columnar"
)

// Program is a compiled expression. It is immutable and may be shared.
type Program struct {
	text      string
	canonical string
	zone      string
	schema    *columnar.Schema
	root      node
	slots     int   // variables of let
	reads     []int // columns read, by index
	typ       columnar.Type
	shape     *shape // of a column of typ
	members   []columnar.Column
	maxWork   int64
	columns   []string
	mode      Mode
	mayFail   bool

	exactLiterals bool
}

// Text returns the expression as it was written.
func (p *Program) Text() string { return p.text }

// Canonical returns the expression in a normal form: white space, redundant parentheses and
// the spelling of operators do not show. Equal canonical texts over equal schemas, with an
// equal Zone, mean equal programs, so both can identify state. It has passed Redact.
func (p *Program) Canonical() string { return p.canonical }

// Zone returns the name of Options.Zone if that is not UTC and the result depends on it, else "".
func (p *Program) Zone() string { return p.zone }

// ExactLiterals reports whether it computes an expression of literals, such as 1 + 0.15, as a decimal.
func (p *Program) ExactLiterals() bool { return p.exactLiterals }

// Type returns the type of the result, including its nullability.
func (p *Program) Type() columnar.Type { return p.typ }

// Members returns the columns of the result if it is an object, and otherwise nil; see Options.Objects.
func (p *Program) Members() []columnar.Column { return p.members }

// Columns lists the columns that the expression reads, each once, in the order
// of the schema.
func (p *Program) Columns() []string { return p.columns }

// Column returns the name of the column, if the expression is just a column.
func (p *Program) Column() (string, bool) {
	if _, ok := p.root.(*column); ok {
		return p.columns[0], true
	}
	return "", false
}

// Mode returns how the program runs, for explain.
func (p *Program) Mode() Mode { return p.mode }

// MayFail reports whether Run or Filter can report row errors.
func (p *Program) MayFail() bool { return p.mayFail }

// findColumns sets p.reads and p.columns from p.root.
func (p *Program) findColumns() {
	seen := make([]bool, len(p.schema.Columns))
	columnsRead(p.root, seen)
	for i, read := range seen {
		if read {
			p.reads = append(p.reads, i)
			p.columns = append(p.columns, p.schema.Columns[i].Name)
		}
	}
}
