package verb

import (
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Reader reads an operator's configuration and collects its errors in order, so that the user
// sees them all at once. What its methods return is valid only if Err returns nil.
type Reader struct {
	spec.Config
	Schema *columnar.Schema // of the first input
	errs   spec.Errors
}

// Read returns a Reader of in's configuration.
func Read(in operators.PlanInput) *Reader { return &Reader{Config: in.Config, Schema: in.Inputs[0]} }

// Micros reads a duration in microseconds.
func (r *Reader) Micros(field string) int64 {
	t, err := Micros(r.Get(field))
	r.Add(err)
	return t
}

// Compile compiles an expression over the first input. It returns nil if that fails.
func (r *Reader) Compile(v spec.Value, want columnar.Kind) *expr.Program {
	p, err := Compile(v, v.Text, 0, r.Schema, want)
	r.Add(err)
	return p
}

// Errorf records an error and returns it, so that the caller can set a hint.
func (r *Reader) Errorf(at spec.Pos, rule, format string, args ...any) *spec.Error {
	e := spec.Errorf(at, rule, format, args...)
	r.errs = append(r.errs, e)
	return e
}

// Add records err, which must be nil or a *spec.Error.
func (r *Reader) Add(err error) {
	if err != nil {
		r.errs = append(r.errs, err.(*spec.Error))
	}
}

// ErrorCount returns the number of errors so far.
func (r *Reader) ErrorCount() int { return len(r.errs) }

// Err returns the errors so far as a spec.Errors, or nil.
func (r *Reader) Err() error {
	if len(r.errs) == 0 {
		return nil
	}
	return r.errs
}
