// Package spec declares the configuration fields of a YAML node and holds their parsed values with
// positions. Operators and connectors declare Fields, from which package dsl derives parsing,
// defaults, documentation and the JSON Schema. It depends on no YAML library or operator.
package spec

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

// Type is the type of a field's value.
type Type uint8

// The types of fields.
const (
	String    Type = iota // any scalar, as text
	Int                   // int64
	Float                 // float64
	Boolean               // true or false
	Duration              // 5s, 1m30s, 200ms; the Go syntax plus d for days
	Size                  // 64MiB, 10kB, 512
	Enum                  // one of Field.Values
	Names                 // a list of column names; a scalar is a list of one
	Expr                  // an expression, kept as text
	ExprMap               // an ordered mapping from column name to expression
	StringMap             // an ordered mapping from text to text
	Mapping               // a mapping with Field.Fields
	List                  // a list of mappings with Field.Fields
	Any                   // whatever YAML holds, as a Value tree
	Period                // 1d, 1w, 1mo, 1y of the calendar, or a Duration
	Zone                  // the name of a time zone, such as Europe/Berlin; defaults to the pipeline's
	Schema                // an ordered mapping from column to type: text, or for an object its members
	Mappings              // an ordered mapping from name to a Mapping with Field.Fields and Field.Scalar
)

var typeNames = [...]string{"string", "int", "float", "bool", "duration", "size", "enum", "names", "expression", "expressions", "strings", "mapping", "list", "any", "period", "time zone", "schema", "mappings"}

func (t Type) String() string { return typeNames[t] }

// Field declares one configuration key.
type Field struct {
	Name     string
	Type     Type
	Doc      string
	Required bool
	Primary  bool     // set by the scalar shorthand; at most one field
	Default  string   // as YAML would write it; "" means the zero value
	Values   []string // Enum's choices; for other scalars, keywords (such as never) returned in Text
	Fields   []Field  // of Mapping, Mappings and List
	Scalar   string   // for Mapping and Mappings: the field that the scalar shorthand sets
	Example  string
	Min, Max string // bounds of Int, Float, Duration and Size, as YAML would write them
	Secret   bool   // never echoed
	// Computed lets Names come with expressions: {day: EXPR} or [user, day: EXPR]. Value.Names then has
	// all names, and Value.Map those with an expression.
	Computed bool
	// Several lets a String also be a list. Value.Text then has its items with commas between them.
	Several bool
}

// Pos is a position in a pipeline file. Line and Col count from 1; Col counts runes. The
// zero Pos means unknown.
type Pos struct {
	File string
	Line int
	Col  int
	// UsedAt is the $use that has brought this part of File into the pipeline, or nil.
	UsedAt *Pos
}

func (p Pos) String() string {
	if p.Line == 0 {
		return p.File
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Col)
}

// Compare orders the positions of one pipeline as its expanded text does.
func (p Pos) Compare(other Pos) int {
	return slices.CompareFunc(p.chain(), other.chain(), func(a, b Pos) int { return cmp.Or(a.Line-b.Line, a.Col-b.Col) })
}

// chain returns the uses that lead to p, from the pipeline's own file, and then p.
func (p Pos) chain() []Pos {
	if p.UsedAt == nil {
		return []Pos{p}
	}
	return append(p.UsedAt.chain(), p)
}

// Value is a configuration value with its position. Only the fields for its Type are set.
type Value struct {
	Type Type
	Pos  Pos
	Set  bool // false if the value comes from Field.Default

	// Secret values may be used but never shown.
	Secret bool
	// Current returns Text with what the files of its variables hold now. It is nil unless the value is a String
	// of a Secret field, and has a ${NAME} from NAME_FILE. Call it for each connection or request; it is cheap, and safe
	// for concurrent use.
	Current func() string

	Text     string // String, Enum, Expr; the source text for all scalars
	Shown    string // Text with environment values masked as ${NAME}; "" if it has none. See Show
	Int      int64  // Int; Size in bytes; Period in its Unit
	Unit     string // of a Period: d, w, mo or y of the calendar, or us of elapsed time
	Float    float64
	Bool     bool
	Duration time.Duration
	Zone     *time.Location // Zone, never nil; for Expr, the pipeline's zone
	Names    []Value        // Names, as String values; elements of an Any list
	Map      []Entry        // ExprMap, StringMap, Schema, Mappings; entries of an Any mapping
	Sub      *Config        // Mapping
	List     []Config       // List

	// Locate maps a rune offset in Text to a position in the file; it knows about YAML's
	// quoting and block scalars. Nil where Text does not come from a file.
	Locate func(runeOffset int) Pos
}

// Show returns the text for use in messages. Environment values may be secrets, so they
// appear as ${NAME}.
func (v Value) Show() string { return cmp.Or(v.Shown, v.Text) }

// At returns the best known position of a rune offset in Text.
func (v Value) At(runeOffset int) Pos {
	if v.Locate != nil {
		return v.Locate(runeOffset)
	}
	return v.Pos
}

// Entry is one key of a mapping, in the order of the file.
type Entry struct {
	Key   string
	Pos   Pos
	Value Value
}

// Config is a node's validated configuration: every field is present, defaults are filled
// in, and enums and bounds are checked.
type Config struct {
	Pos    Pos
	Values map[string]Value
	// Logger reaches the logger of whatever later runs the pipeline. It is for what a plan keeps, such as a secret that
	// is read again. It can be nil.
	Logger *slog.Logger
}

// Get returns the value of the named field. It panics if the field was not declared.
func (c Config) Get(name string) Value {
	v, ok := c.Values[name]
	if !ok {
		panic("spec: no field " + name)
	}
	return v
}

// Error is a configuration error with its position.
type Error struct {
	Pos  Pos
	Msg  string
	Hint string // what to do: "did you mean tumbling?"
	Rule string // a short stable name, printed in brackets: unknown-key, type-mismatch

	//lint:ignore U1000 diagnosis.Of reads it, through a method of that package
	carrier
}

type carrier = diagnosis.Carrier

// Message returns Msg and, for an error in a used value, the places that use it.
func (e *Error) Message() string {
	var uses []string
	for at := e.Pos.UsedAt; at != nil; at = at.UsedAt {
		uses = append(uses, "used at "+at.String())
	}
	if uses == nil {
		return e.Msg
	}
	return e.Msg + " (" + strings.Join(uses, ", ") + ")"
}

func (e *Error) Error() string {
	s := e.Pos.String() + ": " + e.Message()
	if e.Hint != "" {
		s += "; " + e.Hint
	}
	if e.Rule != "" {
		s += " [" + e.Rule + "]"
	}
	return s
}

// Errors lists all errors found, in file order.
type Errors []*Error

func (es Errors) Error() string {
	lines := make([]string, len(es))
	for i, e := range es {
		lines[i] = e.Error()
	}
	return strings.Join(lines, "\n")
}

// Errorf returns an Error at position p.
func Errorf(p Pos, rule, format string, args ...any) *Error {
	return &Error{Pos: p, Rule: rule, Msg: fmt.Sprintf(format, args...)}
}

// DurationText formats a duration without the zero units that Go prints: 1h, not 1h0m0s.
func DurationText(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
