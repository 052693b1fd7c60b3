// Package diagnosis lets an error say what went wrong as a kind with values.
//
// Expressions and operators write their messages for a pipeline file. A query in flags or in SQL needs other advice, and
// must not search a message to choose it, since messages quote the user's names and values. It asks for the diagnosis:
//
//	if d := diagnosis.Of(err); d.Kind == diagnosis.UnknownColumn {
//		hint = "declare " + d.Name
//	}
//
// A lint rule cannot do this job: its name is released, and covers many kinds. Add a kind only when a caller needs it.
package diagnosis

import "errors"

// Kind is what went wrong. The zero Kind means that no caller treats the error specially.
type Kind uint8

// The kinds that planning finds.
const (
	UnknownColumn      Kind = iota + 1 // Name is the column
	MisspeltLiteral                    // Name is a literal of another language, such as NULL, and no column
	MisplacedAggregate                 // an aggregate function stands where a row's value is needed
	ReadsClock                         // now() stands where a result must repeat
	NestedKey                          // a key is a list, a map or JSON
	WrongCall                          // the arguments do not fit a function, and the hint is its signature
	JSONForArray                       // a function of SQL got JSON, and takes an array
	KeepsEveryKey                      // a trailing window never forgets a key
)

// The kinds of a row's failure. Those that quote a value have it in Fact.
const (
	FailedFunction  Kind = iota + KeepsEveryKey + 1 // Name is the built-in function
	TimeMisfit                                      // a text does not fit a time's layout
	AmbiguousTime                                   // a time could have the day or the month first
	AmbiguousDate                                   // so could a date
	NumberAsTime                                    // a number is no time without a unit
	TooManyElements                                 // the work on arrays exceeds a limit
)

// The kinds of an Advised error of a decoder.
const (
	DecimalComma    Kind = iota + TooManyElements + 1 // a number seems to have a decimal comma
	AmbiguousNumber                                   // its comma or point could mark decimals or thousands
	StrayQuote                                        // a quote of CSV does not enclose a field
	NotUTF8
)

// Diagnosis is a Kind with its values.
type Diagnosis struct {
	Kind Kind
	Name string
	Fact string // the part of the message that holds in any notation, without advice or a function's name
}

// Carrier gives a Diagnosis to the error type that embeds it. It exports no method, so a public type can embed it under
// a private alias and keep its API.
type Carrier struct{ diagnosis Diagnosis }

func (c *Carrier) slot() *Diagnosis { return &c.diagnosis }

type carrying interface{ slot() *Diagnosis }

type diagnosed interface {
	error
	carrying
}

// With sets the diagnosis of an error that embeds Carrier, and returns the error.
func With[E diagnosed](err E, d Diagnosis) E {
	*err.slot() = d
	return err
}

// WithKind is With for a kind without values.
func WithKind[E diagnosed](err E, kind Kind) E { return With(err, Diagnosis{Kind: kind}) }

// Of returns the diagnosis of the first error in err's chain that embeds Carrier, or else the zero Diagnosis.
func Of(err error) Diagnosis {
	if e, ok := errors.AsType[diagnosed](err); ok {
		return *e.slot()
	}
	return Diagnosis{}
}

// NoteFormulas is a value of CSV's option formulas that no pipeline file can set. The encoder then warns of a formula
// without its advice for sinks.
const NoteFormulas = "(note)"
