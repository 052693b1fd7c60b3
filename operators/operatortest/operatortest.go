// Package operatortest is the conformance suite for operators. It checks that an operator
// follows the contract of package operators and has the class it declares:
//
//	func TestEwma(t *testing.T) {
//		operatortest.Test(t, operatortest.Case{
//			Spec:   ewmaSpec,
//			Config: operatortest.Config{"of": "price", "alpha": 0.5},
//			Schema: operatortest.Schema(t, "user: string, price: float64"),
//			Rows: []operatortest.Row{
//				{Values: []any{"ann", 10.0}, At: 1_000_000},
//				{Values: []any{"ann", 20.0}, At: 2_000_000},
//			},
//			Want: []string{`ann 10 10 @1000000`, `ann 20 15 @2000000`},
//		})
//	}
//
// The suite first does a plain run (one batch, then end of input) and compares it with Want. It then
// repeats the run many times, randomizing everything that an engine may vary: batch boundaries, the
// interleaving of splits (for Exact and Convergent), the number of instances, garbage in unselected
// rows, watermark timing, which rows are combined (see operators.Combining), aborted and replayed
// epochs, and crashes with recovery from the changelog, with or without a checkpoint. The output must match: the same rows for Exact, the same last row per
// key for Convergent (each change must be consistent with the table), and the same rows given the
// same arrival order for Arrival.
//
// It also checks that the operator neither modifies nor retains a batch (it is overwritten
// after the call), that emitted batches are well formed, and that no result is behind a
// watermark already sent downstream. An operators.KeyReader must return the rows of its table, or
// those that its open windows would emit.
package operatortest

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/suiteseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

var (
	seedFlag   = flag.Uint64("operatortest.seed", 0, "seed of the suite's random runs; 0 picks a random one")
	trialsFlag = flag.Int("operatortest.trials", 40, "random runs per case")
)

// Case is an operator, its configuration and the rows it gets.
type Case struct {
	Spec   *operators.Spec
	Config Config
	// Schema describes a single input; Schemas describes several, in the order of Spec.Inputs.
	Schema  *columnar.Schema
	Schemas []*columnar.Schema

	// Rows are in order within each split. Splits may be interleaved.
	Rows []Row
	// Table marks the rows as changes of a table, so Row.Back may be set. Nil means a stream.
	Table *operators.Table
	// Tables is Table for each input. With Changes, the tables come straight from sources (see
	// operators.Plan.Changes) and Row.At is when a change takes effect, made non-decreasing
	// within each split.
	Tables  []*operators.Table
	Changes bool
	// NoEventTime: the source declares none.
	NoEventTime bool
	// AnyOrder is operators.PlanInput.AnyOrder.
	AnyOrder bool
	// OutOfOrder is subtracted from a split's highest event time to make its watermark,
	// in microseconds.
	OutOfOrder int64

	// Want, if not nil, is the expected output of the plain run, in any order. A row is its
	// values separated by spaces ("null" for null), then "@" and the event time. Rows on other
	// ports are prefixed with the port ("late: a 1 @5", "errors: ...").
	Want []string
}

// Row is one input row.
type Row struct {
	// Values are nil, bool, int64 (or int), float64, string or []byte; a timestamp is int64
	// microseconds, a date what columnar.DateOf returns, a list []any of its elements, and an element that is an object []any of its columns.
	Values []any
	At     int64 // event time, microseconds
	Split  int32 // the source split
	Input  int   // index into Spec.Inputs
	Back   bool  // the row is a retraction
}

// Test runs the suite.
func Test(t testing.TB, c Case) {
	t.Helper()
	plan := c.Plan(t)
	plain := runPlain(t, c, plan)
	if c.Want != nil {
		compareWant(t, plain, c.Want)
	}
	seed := cmp.Or(*seedFlag, suiteseed.Get(t, len(c.Rows)))
	for i := range *trialsFlag {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		got := newTrial(t, c, plan, rng).run()
		if diff := compare(plan, plain, got); diff != "" {
			t.Fatalf("run %d of -operatortest.seed %d differs from the plain run:\n%s", i, seed, diff)
		}
		if t.Failed() {
			t.Fatalf("in run %d of -operatortest.seed %d", i, seed)
		}
	}
}

// Run returns the output of the plain run, in order, in the form of Case.Want.
func Run(t testing.TB, c Case) []string {
	t.Helper()
	return runPlain(t, c, c.Plan(t)).texts()
}

// Plan plans the case's operator; an error fails the test.
func (c Case) Plan(t testing.TB) *operators.Plan {
	t.Helper()
	p, err := c.TryPlan()
	if err != nil {
		t.Fatalf("plan %s: %v", c.Spec.Name, err)
	}
	return p
}

// TryPlan is like Plan but returns the error.
func (c Case) TryPlan() (*operators.Plan, error) {
	config, err := c.Config.build(c.Spec.Fields, "")
	if err != nil {
		return nil, err
	}
	schemas := c.schemas()
	in := operators.PlanInput{Name: "under_test", Inputs: schemas, Config: config, AnyOrder: c.AnyOrder}
	for i := range schemas {
		table := c.Table
		if c.Tables != nil {
			table = c.Tables[i]
		}
		in.EventTime = append(in.EventTime, !c.NoEventTime && (c.Tables == nil || table == nil))
		in.Tables = append(in.Tables, table)
		in.Changes = append(in.Changes, table != nil && c.Changes)
	}
	p, err := c.Spec.Plan(in)
	if err != nil {
		return nil, err
	}
	if p.Output == nil || p.New == nil || p.Key != nil && len(p.Key) != len(schemas) {
		return nil, fmt.Errorf("the plan lacks an Output, a New, or a Key for every input")
	}
	if p.Before != nil || p.After != nil || slices.ContainsFunc(p.BeforeEach, func(s *operators.Plan) bool { return s != nil }) {
		return nil, fmt.Errorf("the plan has Before or After, which only a pipeline runs; test it with package pipetest")
	}
	for i, key := range p.Key {
		for _, name := range key {
			if schemas[i].Index(name) < 0 {
				return nil, fmt.Errorf("key column %q of the plan is not in input %d", name, i)
			}
		}
	}
	return p, nil
}

func (c Case) schemas() []*columnar.Schema {
	if c.Schema != nil {
		return []*columnar.Schema{c.Schema}
	}
	return c.Schemas
}

// Schema reads "name: type, name: type" with the types of a pipeline's schema.
func Schema(t testing.TB, text string) *columnar.Schema {
	t.Helper()
	s, err := columnar.ParseSchema(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Contains reports whether a line of an error from TryPlan ends with fault.
func Contains(err error, fault string) bool {
	return slices.ContainsFunc(strings.Split(err.Error(), "\n"), func(line string) bool { return strings.HasSuffix(line, fault) })
}
