package sql

import (
	"time"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A Host is the pipeline that gets a query's parts. Its errors end the lowering, and are returned as they are.
type Host interface {
	// Input describes one of the statement's inputs.
	Input(*syntax.Source) (Output, error)
	// Add plans a part, and adds it to the pipeline.
	Add(Part) (Output, error)
	// OneRow adds a bounded source of a single row, whose columns do not matter.
	OneRow(name string) (Output, error)
}

// An Output describes the rows of an input or a part.
type Output struct {
	Name      string // as in from
	Schema    *columnar.Schema
	Table     *operators.Table // nil for a stream
	EventTime bool
	Bounded   bool // all of its sources end
	Dated     bool // one of its sources has an event time
	Lookup    bool // it is a join that reads the current rows of a table

	// The rest is needed only of inputs.
	TimeColumn string // holds the event time; empty if none does
	// Windows is the Timing.Grid of the aggregate whose results the rows are, if they still have its window_start and window_end.
	// Add sets it for such an aggregate, too.
	Windows string
	Classes translate.Classes
}

// A Part is an operator.
type Part struct {
	syntax.Span // the clause that needs it
	Name        string
	Was         string   // the name that it had under Options.Was, if that is set; the last part has none
	From        []string // its inputs, which are merged; or those of a join, left and right
	Verb        string
	Config      Value
	// ID is a hash of the part's role and settings. It stays the same when an edit gives the part another number.
	ID string
	// Window is set for the part of an OVER clause. Its ID leaves out the functions, and no other window affects it.
	Window bool
}

// A Value is what YAML would hold: a translate.Text, a List or a Mapping.
type Value any

// A List is a list of values.
type List []Value

// A Mapping is an ordered mapping.
type Mapping []Entry

// An Entry is a key of a Mapping.
type Entry struct {
	Key   string
	Value Value
}

// Options configures the lowering.
type Options struct {
	Name string // of the last part, and the beginning of all other names
	Was  string // the previous Name, if any
	Zone *time.Location

	// These go to each part that takes them, unless they are empty.
	Lateness, Emit, Expire translate.Text
	// KeepRows permits storing an endless stream.
	KeepRows bool
	// KeepsUndeclared is set if a source of the pipeline declares "*": json.
	KeepsUndeclared bool
	// Windows has, by name, the Part.ID of the windows that have state. They keep their order.
	Windows map[string]string

	// Prompt is set for a query outside a pipeline file. No row is late, and the caller applies the Result's order and limit.
	Prompt bool
	// Now is the value of now() in a query that ends, and otherwise zero.
	Now time.Time
	// Client is set for a prompt whose answer goes to a client of PostgreSQL. A value that is a jsonb there becomes JSON.
	Client bool
	// DayFirst is translate.Env.DayFirst.
	DayFirst bool
	// SkipErrors is set for a prompt that goes on without the rows that fail.
	SkipErrors bool
}

// A Result describes a lowered query. Its last part is a map.
type Result struct {
	Notes  []*syntax.Error // for lint
	Unused []string        // those of lateness, emit and expire that are set, but that no part takes
	// Classes describes the result's integers to the queries that read them.
	Classes translate.Classes

	// The rest is set only with Options.Prompt.
	Hidden []string // columns of the last part that only sort or identify its rows
	Order  []Order
	Limit  int64 // negative for none
	Offset int64

	Columns []Column // set only with Options.Client
}

// A Column is one of the select list. Several can have the same name.
type Column struct {
	Name string
	Type pgtypes.Type
}

// An Order is a column to sort by.
type Order struct {
	Column           string
	Desc, NullsFirst bool
}
