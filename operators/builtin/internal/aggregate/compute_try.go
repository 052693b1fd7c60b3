package aggregate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// A call inside try(...) is null where it would fail: if its result fails, or if its argument fails for a row of the
// group. That row still counts in the other calls. The argument is null for the row, and a hidden call counts such
// rows, so the result reappears when they have left the window or the table.

// markUntried clears Tried on the calls that also stand outside of try, where a failure fails the row anyway.
func markUntried(entries []*entry, identities map[*expr.Call]string) {
	untried := map[string]bool{}
	for call, id := range identities {
		untried[id] = untried[id] || !call.Tried
	}
	for _, e := range entries {
		for _, call := range e.calls {
			call.Tried = !untried[identities[call]]
		}
	}
}

// nullOnFailure returns the program of a call's argument. If the call stands inside try(), the returned program gives
// null where p fails, and the argument is appended to c.triedArguments.
func (c *computation) nullOnFailure(p *expr.Program, parsed *expr.Call, v spec.Value, schema *columnar.Schema) (*expr.Program, error) {
	if !parsed.Tried || !p.MayFail() {
		return p, nil
	}
	guarded, err := expr.Compile("try("+p.Text()+")", schema, verb.ObjectOptions(v))
	if err != nil {
		return nil, verb.WithPosition(v, 0, err)
	}
	c.triedArguments = append(c.triedArguments, p.Text())
	return guarded, nil
}

// countFailures adds a hidden call for each argument in guarded, which counts the rows for which the argument fails. It
// returns the columns of these calls.
func (c *computation) countFailures(r *verb.Reader, e *entry, guarded []string) (columns []string) {
	for _, text := range guarded {
		name := freeName("failures of "+expr.Redact(text), r.Schema)
		columns = append(columns, name)
		if slices.ContainsFunc(c.columns, func(o columnar.Column) bool { return o.Name == name }) {
			continue
		}
		counter := &expr.Call{Name: aggfunc.Count.Name, Where: expr.Arg{Text: fmt.Sprintf("try((%s) == nil) == nil", text)}}
		r.Add(c.add(spec.Entry{Key: name, Pos: e.Pos, Value: e.Value}, counter, r.Schema))
	}
	return columns
}

// countsFailures reports whether a call with a condition is one that countFailures has added.
func countsFailures(f *aggfunc.Function, where string) bool {
	return f == aggfunc.Count && strings.HasPrefix(where, "try((") && strings.HasSuffix(where, ") == nil) == nil")
}

// nullOnError emits null for a result that fails.
type nullOnError struct{ aggfunc.Accumulator }

func (t nullOnError) Emit(groups *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	t.Accumulator.Emit(groups, slots, out, func(int, error) {})
}

// Finalize implements aggfunc.Finalizer.
func (t nullOnError) Finalize(g *aggfunc.Groups) error {
	if f, ok := t.Accumulator.(aggfunc.Finalizer); ok {
		return f.Finalize(g)
	}
	return nil
}

// Settle implements aggfunc.Settler.
func (t nullOnError) Settle(p *aggfunc.Input) error {
	if s, ok := t.Accumulator.(aggfunc.Settler); ok {
		return s.Settle(p)
	}
	return nil
}
