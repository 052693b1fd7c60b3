// Package millrace extends Millrace in Go, and runs pipelines inside a program.
//
// A program registers its own functions, aggregates, operators and connectors, and then either calls Main, which
// makes it the millrace command with those added, or Open. Schemas and configuration come from structs, as
// docs/guide/go.md describes. Registering belongs in init or at the start of main, and panics on a mistake.
//
// The packages operators and connectors have the contracts beneath this one, on whole columns. docs/reference/go.md
// lists what is supported.
package millrace

import (
	"context"
	"os"
	"time"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/program/onstart"
)

// Main runs the millrace command line, with all that is built in and all that is registered, and exits.
func Main() { os.Exit(cli.Main(os.Args[1:])) }

// Decimal is the value of a decimal column, the exact number Units × 10^-Scale. A column that Go writes has two
// places, unless its field has a tag such as `millrace:"rate,scale=6"`.
type Decimal = bind.Decimal

// Date is the value of a date column: a day without a zone, counted from 1970-01-01. So dates compare with <, and
// d + 7 is a week later. d.In(zone) is its midnight as a time.Time, and it prints as 2026-01-31, also in JSON.
type Date = bind.Date

// DateOf returns the day of t in t's location.
func DateOf(t time.Time) Date { return bind.DateOf(t) }

// JSON is the text of a json column. It is json.RawMessage.
type JSON = bind.JSON

// An Option adds to a registration.
type Option func(*options)

type options struct {
	summary string
	hooks   *[]*onstart.Hook // a pointer keeps options comparable, as it is in the released API
}

// Doc sets the sentence that `millrace list` and the JSON Schema show.
func Doc(summary string) Option { return func(o *options) { o.summary = summary } }

// OnStart sets a function that prepares an addition, for example by loading a model. A process calls it before the first
// row of a run, test, query or rewind that uses the addition, and never to check a pipeline. Its error or panic
// ends that run. Once it has succeeded, the process does not call it again, even if several additions share the Option.
//
// start must return when ctx ends. The builder of Keyed also runs before it, when the pipeline is checked.
func OnStart(start func(ctx context.Context) error) Option {
	if start == nil {
		panic("millrace.OnStart: the function is nil")
	}
	hook := onstart.New(start)
	return func(o *options) { *o.hooks = append(*o.hooks, hook) }
}

func apply(opts []Option) options {
	o := options{summary: "Defined by this program.", hooks: new([]*onstart.Hook)}
	for _, set := range opts {
		set(&o)
	}
	return o
}
