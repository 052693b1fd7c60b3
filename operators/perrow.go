package operators

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// RowSpec declares an operator that handles one row at a time, keeps at most one state
// value per key, and adds columns or drops rows. It is a shortcut for operators that need
// no batches, windows or timers:
//
//	operators.Register(operators.PerRow(operators.RowSpec{
//		Name:   "ewma",
//		Fields: []spec.Field{{Name: "by", Type: spec.Names}, {Name: "of", Type: spec.Names}, ...},
//		Plan: func(p *operators.RowPlan) operators.RowFunc {
//			p.KeyBy("by")
//			of, alpha := p.Column("of", columnar.Float64), p.Config.Get("alpha").Float
//			out := p.Add("ewma", columnar.Type{Kind: columnar.Float64})
//			return func(r *operators.Row) error {
//				average := r.Float(of)
//				if old, ok := r.StateFloat(); ok {
//					average = alpha*average + (1-alpha)*old
//				}
//				r.SetStateFloat(average)
//				r.SetFloat(out, average)
//				return nil
//			}
//		},
//	}))
type RowSpec struct {
	Name    string // as in Spec
	Summary string
	Doc     string
	Fields  []spec.Field
	Example string

	// Plan declares through p which columns the operator reads and adds, and returns the
	// function to run on each row. Errors are recorded by p's methods, including p.Fault.
	Plan func(p *RowPlan) RowFunc
}

// RowFunc handles one row. Rows of a key come in arrival order. An error sends the row to
// the error port and leaves the key's state unchanged. All instances call the same function
// concurrently, so it must have no mutable state of its own.
type RowFunc func(r *Row) error

// PerRow builds a Spec from a RowSpec. The class defaults to Exact, or Arrival with KeyBy.
func PerRow(s RowSpec) *Spec {
	return &Spec{Name: s.Name, Summary: s.Summary, Doc: s.Doc, Fields: s.Fields, Example: s.Example,
		Plan: func(in PlanInput) (*Plan, error) {
			p := &RowPlan{Config: in.Config, Input: in.Inputs[0], StateVersion: 1}
			fn := s.Plan(p)
			return p.plan(s.Name, fn)
		}}
}

// RowPlan collects the declarations of RowSpec.Plan.
type RowPlan struct {
	Config spec.Config
	Input  *columnar.Schema

	// Class overrides the class, if SetClass is true.
	Class    Class
	SetClass bool
	// StateVersion starts at 1. Increase it when the state's encoding changes.
	StateVersion int

	key   []string // nil: no state
	added []columnar.Column
	errs  spec.Errors
}

// Fault records a configuration error.
func (p *RowPlan) Fault(e *spec.Error) { p.errs = append(p.errs, e) }

// KeyBy gives the operator one state value per key. field, of type Names, lists the key columns.
func (p *RowPlan) KeyBy(field string) {
	p.key = []string{}
	for _, name := range p.Config.Get(field).Names {
		if p.find(name, nil) >= 0 {
			p.key = append(p.key, name.Text)
		}
	}
}

// Column returns the index of the column named by field, a String or a Names with one name. If kinds
// are given, the column must have one of them. On failure it records an error and returns -1.
func (p *RowPlan) Column(field string, kinds ...columnar.Kind) int {
	v := p.Config.Get(field)
	if v.Type == spec.Names {
		if len(v.Names) != 1 {
			p.Fault(spec.Errorf(v.Pos, "columns", "%s must name exactly one column", field))
			return -1
		}
		v = v.Names[0]
	}
	return p.find(v, kinds)
}

func (p *RowPlan) find(name spec.Value, kinds []columnar.Kind) int {
	i := p.Input.Index(name.Text)
	if i < 0 {
		e := spec.Errorf(name.Pos, "unknown-column", "unknown column %q", name.Text)
		e.Hint = spec.DidYouMean(name.Text, p.Input.Names())
		p.Fault(e)
		return -1
	}
	if got := p.Input.Columns[i].Type; len(kinds) > 0 && !slices.Contains(kinds, got.Kind) {
		p.Fault(spec.Errorf(name.Pos, "type-mismatch", "column %q is %s, not %s", name.Text, got, kindList(kinds)))
		return -1
	}
	return i
}

func kindList(kinds []columnar.Kind) string {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.String()
	}
	return strings.Join(names, " or ")
}

// Add appends a column to the output and returns its index for Row's setters. A duplicate
// name is an error.
func (p *RowPlan) Add(name string, t columnar.Type) int {
	taken := p.Input.Index(name) >= 0 || slices.ContainsFunc(p.added, func(c columnar.Column) bool { return c.Name == name })
	if taken {
		e := spec.Errorf(p.Config.Pos, "duplicate", "column %q already exists", name)
		e.Hint = "rename it with map first"
		p.Fault(e)
	}
	p.added = append(p.added, columnar.Column{Name: name, Type: t})
	return len(p.added) - 1
}

func (p *RowPlan) plan(name string, fn RowFunc) (*Plan, error) {
	if len(p.errs) > 0 {
		return nil, p.errs
	}
	output, err := columnar.NewSchema(append(slices.Clone(p.Input.Columns), p.added...)...)
	if err != nil {
		return nil, err
	}
	plan := &Plan{Output: output, MayFail: true, KeepsEventTime: true, KeepsTraces: true,
		New: func() (Operator, error) { return newPerRow(output, p, fn), nil }}
	if p.key != nil {
		plan.Class = Arrival
		plan.Key = [][]string{p.key}
		plan.StateVersion = p.StateVersion
		plan.StateLayout = p.layout(name)
	}
	if p.SetClass {
		plan.Class, plan.SetClass = p.Class, true
	}
	return plan, nil
}

func (p *RowPlan) layout(name string) Layout {
	key := make([]columnar.Column, len(p.key))
	for i, k := range p.key {
		key[i] = columnar.Column{Name: k, Type: p.Input.Columns[p.Input.Index(k)].Type}
	}
	return Layout{Kind: statelayout.PerRow, Verb: name, Inputs: []statelayout.Input{{Key: statelayout.Values(key)}}}
}
