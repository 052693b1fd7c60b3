// Package lookup adds to each row the answer of a remote service. It is what the verb lookup and a program's
// own lookups have in common: their keys, the order of rows, concurrency, retries and the cache.
//
// A verb declares Fields, and describes its Service to Plan.
package lookup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Fields are the keys of every lookup.
var Fields = []spec.Field{
	{Name: "prefix", Type: spec.String, Example: "user_", Doc: "put before the name of each added column"},
	{Name: "not_found", Type: spec.Enum, Values: []string{keep, drop, toErrors}, Default: keep,
		Doc: "what happens to a row without an answer: it is kept with nulls, dropped, or fails"},
	{Name: "concurrency", Type: spec.Int, Default: "16", Min: "1", Max: "1024", Doc: "the most calls that a worker has in flight"},
	{Name: "timeout", Type: spec.Duration, Default: "5s", Min: "1ms", Max: "5m", Doc: "how long one attempt may take"},
	{Name: "retry_for", Type: spec.Duration, Default: "10s", Min: "0s", Max: "30s", Doc: "how long a failing call is repeated before it counts as an outage"},
	{Name: "on_outage", Type: spec.Enum, Values: []string{hold, toErrors}, Default: hold,
		Doc: "whether the pipeline then waits for the service, or the row fails"},
	{Name: "cache_for", Type: spec.Duration, Default: "1m", Min: "0s", Doc: "how long an answer is reused after its epoch"},
	{Name: "cache_size", Type: spec.Size, Default: "16MiB", Min: "0", Doc: "the memory for answers on each worker; the least recently used leave first"},
}

// The values of not_found and on_outage.
const (
	keep     = "keep"
	drop     = "drop"
	hold     = "wait"
	toErrors = "error"
)

// Service is what a lookup asks.
type Service struct {
	// Args are the values that make a request. Rows with equal ones share a call.
	Args []Arg
	// Answer has the columns that are added.
	Answer *columnar.Schema
	// Connect returns a client for up to concurrency calls at once. It makes no call.
	Connect func(dir string, concurrency int) (Client, error)
}

// Arg is an expression over the row.
type Arg struct {
	*expr.Program
	// Required: a row where it is null has no answer, and costs no call.
	Required bool
}

// Client makes the calls of all instances of a node.
type Client struct {
	// Request copies what a call needs of a row's Args. An error fails the row.
	Request func(args []arrow.Array, row int) (Call, error)
	Close   func() // optional
}

// Call makes one attempt. It is repeated after any error except ErrNotFound, a *connectors.SetupError and
// one that is marked as permanent.
type Call func(context.Context) (Answer, error)

// ErrNotFound is the error of a Call for which the service has no answer.
var ErrNotFound = errors.New("the lookup found nothing")

// Busy is the error of a Call after which the service asks for a pause in all calls.
type Busy struct {
	Err   error
	Pause time.Duration
}

func (b *Busy) Error() string { return b.Err.Error() }

// Answer is one encoded row of Service.Answer.
type Answer []byte

// NewAnswer encodes the first row of columns.
func NewAnswer(columns []*columnar.Buffer) (a Answer) {
	for _, c := range columns {
		a = c.Encode(a, []int32{0})
	}
	return a
}

// Compile compiles an argument. Its errors have the position of v.
func Compile(v spec.Value, text string, input *columnar.Schema) (*expr.Program, error) {
	p, err := expr.Compile(text, input, expr.Options{Deterministic: true, Zone: v.Zone})
	if e, ok := errors.AsType[*expr.Error](err); ok {
		return nil, &spec.Error{Pos: v.At(e.From), Msg: e.Msg, Hint: e.Hint, Rule: e.Rule}
	}
	return p, err
}

// tableError refuses a table, whose rows are taken back with all their columns.
func tableError(at spec.Pos) error {
	e := spec.Errorf(at, "table-input", "a lookup takes only streams: to retract a row of a table it would need the same answer again")
	e.Hint = "move it upstream of the table, or join the table with one that holds the answers"
	return e
}

// Plan plans a lookup whose verb has Fields. The verb sets Spec.Tables, so that Plan can explain its refusal.
func Plan(in operators.PlanInput, s Service) (*operators.Plan, error) {
	if in.Tables[0] != nil {
		return nil, tableError(in.Config.Pos)
	}
	input, n := in.Inputs[0], newNode(in.Config, s)
	output, err := outputSchema(in.Config, input, s.Answer)
	if err != nil {
		return nil, err
	}
	plan := &operators.Plan{
		Output: output, Columns: [][]string{{}}, Through: []map[string]string{{}},
		Class: operators.Arrival, MayFail: true, KeepsEventTime: true, KeepsTraces: true, InPlace: true, Calls: n.concurrency,
		Keeps: "answers in memory, for " + spec.DurationText(n.cacheFor),
		New:   func() (operators.Operator, error) { return newOperator(n, output), nil },
	}
	for _, name := range input.Names() {
		plan.Through[0][name] = name
		if slices.ContainsFunc(s.Args, func(a Arg) bool { return slices.Contains(a.Columns(), name) }) {
			plan.Columns[0] = append(plan.Columns[0], name)
		}
	}
	for _, a := range s.Args {
		plan.Notes = append(plan.Notes, operators.Note{Name: "argument", Text: a.Text(), Mode: string(a.Mode()), Zone: cmp.Or(a.Zone(), "UTC")})
	}
	return plan, nil
}

// outputSchema returns the input's columns, followed by the answer's.
func outputSchema(config spec.Config, input, answer *columnar.Schema) (*columnar.Schema, error) {
	columns := slices.Clone(input.Columns)
	for _, c := range answer.Columns {
		path := c.Path()
		if path == nil {
			path = []string{c.Name}
		}
		path[0] = config.Get("prefix").Text + path[0]
		c.Type.Nullable = c.Type.Nullable || config.Get("not_found").Text == keep
		columns = append(columns, columnar.Member(c.Type, path...))
	}
	output, err := columnar.NewSchema(columns...)
	if err != nil {
		e := spec.Errorf(config.Pos, "duplicate", "with the answer's columns, %s", err)
		e.Hint = "set prefix, for instance prefix: user_"
		return nil, e
	}
	return output, nil
}
