package verb

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/spec"
)

// Compile compiles an expression that starts at rune offset from in v. Errors carry the
// file position.
func Compile(v spec.Value, text string, from int, schema *columnar.Schema, want columnar.Kind) (*expr.Program, error) {
	opts := Options(v)
	opts.Want = want
	p, err := expr.Compile(text, schema, opts)
	if err != nil {
		return nil, WithPosition(v, from, err)
	}
	return p, nil
}

// Options returns the options with which to compile the expression in v.
func Options(v spec.Value) expr.Options {
	return expr.Options{Deterministic: true, Zone: v.Zone}
}

// WithPosition converts an error from package expr into one with a file position.
func WithPosition(v spec.Value, from int, err error) error {
	e, ok := errors.AsType[*expr.Error](err)
	if !ok {
		return spec.Errorf(v.Pos, "expression", "%s", err)
	}
	return diagnosis.With(&spec.Error{Pos: v.At(from + e.From), Msg: e.Msg, Hint: e.Hint, Rule: e.Rule}, diagnosis.Of(e))
}

// Note describes a program for explain.
func Note(name string, p *expr.Program) operators.Note {
	return operators.Note{Name: name, Text: p.Text(), Exact: p.ExactLiterals(), Mode: string(p.Mode()), Zone: cmp.Or(p.Zone(), "UTC")}
}

// ColumnsOf returns the columns that the programs read and extra, each once, in the order
// of the schema; never nil.
func ColumnsOf(schema *columnar.Schema, programs []*expr.Program, extra ...string) []string {
	read := map[string]bool{}
	for _, p := range programs {
		for _, c := range p.Columns() {
			read[c] = true
		}
	}
	for _, c := range extra {
		read[c] = true
	}
	columns := []string{}
	for _, c := range schema.Names() {
		if read[c] {
			columns = append(columns, c)
		}
	}
	return columns
}

// AllThrough returns the Plan.Through of an operator that keeps all columns of its one input.
func AllThrough(schema *columnar.Schema) []map[string]string {
	through := map[string]string{}
	for _, c := range schema.Columns {
		through[c.Name] = c.Name
	}
	return []map[string]string{through}
}

// AnyMayFail reports whether one of the programs can fail on a row.
func AnyMayFail(programs []*expr.Program) bool {
	return slices.ContainsFunc(programs, (*expr.Program).MayFail)
}

// Evaluator runs several programs over a batch. A row that fails is reported once, with its
// first error.
type Evaluator struct {
	evals []*expr.Eval
	arrs  []arrow.Array
	sel   []int32
	all   []int32
	lost  []bool // by physical row, of the current batch
}

// NewEvaluator returns an Evaluator for one operator instance.
func NewEvaluator(programs []*expr.Program) *Evaluator {
	e := &Evaluator{arrs: make([]arrow.Array, len(programs))}
	for _, p := range programs {
		e.evals = append(e.evals, p.New())
	}
	return e
}

// Run evaluates all programs, reports the rows that fail, and returns one array per program
// and the rows that remain. Both are valid until the next run.
func (e *Evaluator) Run(b *columnar.Batch, out operators.Output) ([]arrow.Array, []int32, error) {
	failed := 0
	for i, ev := range e.evals {
		arr, errs, err := ev.Run(b)
		if err != nil {
			return nil, nil, err
		}
		e.arrs[i] = arr
		if errs.Len() == 0 {
			continue
		}
		if failed == 0 {
			e.lost = append(e.lost[:0], make([]bool, b.Rows)...)
		}
		for _, f := range errs.List {
			if !e.lost[f.Row] {
				e.lost[f.Row] = true
				failed++
				out.RowError(b, f.Row, f.Err)
			}
		}
	}
	sel := e.rows(b)
	if failed == 0 {
		return e.arrs, sel, nil
	}
	e.sel = e.sel[:0]
	for _, i := range sel {
		if !e.lost[i] {
			e.sel = append(e.sel, i)
		}
	}
	return e.arrs, e.sel, nil
}

// rows returns b.Sel, expanding nil to all rows.
func (e *Evaluator) rows(b *columnar.Batch) []int32 {
	if b.Sel != nil {
		return b.Sel
	}
	e.all = statekey.Iota(e.all, b.Rows)
	return e.all[:b.Rows]
}

// Unspaced normalizes the white space of an expression, unless it contains string literals. It is for state
// layouts, and so leaves out keys.
func Unspaced(text string) string {
	if strings.ContainsAny(text, "\"'`") {
		return expr.Redact(text)
	}
	return strings.Join(strings.Fields(text), " ")
}
