package aggregate

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// entry is an entry of `compute`: an aggregate call, or an expression around any number of them.
//
// The operator knows only calls. If each entry is a single call, the operator emits the results under the entries'
// names. Otherwise it names its columns after the calls, and a stateless stage after it computes the entries. So state
// does not depend on the expressions around the calls, and no kind of window has to know about them.
type entry struct {
	spec.Entry
	calls   []*expr.Call
	err     error                 // why the expression could not be split into calls
	results map[*expr.Call]string // the column of each call
}

// isCall reports whether the entry is one call and nothing else, whose result is one column.
func (e *entry) isCall() bool {
	return len(e.calls) == 1 && !e.calls[0].Object && textOf(e.calls[0], e.Value) == strings.TrimSpace(e.Value.Text)
}

func textOf(c *expr.Call, v spec.Value) string { return string([]rune(v.Text)[c.From:c.To]) }

// addEntries plans the calls in a `compute` mapping.
func (c *computation) addEntries(r *verb.Reader, list spec.Value) {
	var entries []*entry
	for _, e := range list.Map {
		calls, err := aggregateCalls(e.Value, r.Schema)
		for _, call := range calls {
			call.Object = selectsObject(call, e.Value, r.Schema)
		}
		entries = append(entries, &entry{Entry: e, calls: calls, err: err, results: map[*expr.Call]string{}})
	}
	c.definitions = define(entries, r.Schema)
	firstOnly := firstOnlyEntries(r, list)
	if !slices.ContainsFunc(entries, func(e *entry) bool { return !e.isCall() }) {
		for _, e := range entries {
			r.Add(c.add(e.Entry, e.calls[0], r.Schema))
		}
		return
	}
	c.entries = entries
	identities := map[*expr.Call]string{}
	for _, e := range entries {
		for _, call := range e.calls {
			identities[call] = identity(call, e.Value, r.Schema)
		}
	}
	markUntried(entries, identities)
	columns, failures := map[string]string{}, map[string][]string{} // by identity
	accepted := map[string]bool{}                                   // by identity of an accepted late call: c.entryCombinesCalls when it was first added
	for _, e := range entries {
		r.Add(e.err)
		// Sorted, so that an expression can be rearranged without a change to the state's layout.
		slices.SortStableFunc(e.calls, func(a, b *expr.Call) int { return strings.Compare(identities[a], identities[b]) })
		c.entryCombinesCalls = slices.ContainsFunc(e.calls, func(call *expr.Call) bool { return identities[call] != identities[e.calls[0]] })
		excerpt := excerptOf(e, slices.Contains(firstOnly, e.Key))
		reduces := excerpt != ""
		if !c.excerpts.allows(excerpt) {
			excerpt = ""
		}
		for _, call := range e.calls {
			id := identities[call]
			if excerpt != "" {
				id += " keeping {" + string(excerpt) + "}"
			}
			if combined, is := accepted[id]; is && combined != c.entryCombinesCalls {
				id += " again"
			}
			if columns[id] == "" {
				columns[id], c.triedArguments = c.columnOf(id, identities[call], excerpt, r.Schema), nil
				err := c.add(spec.Entry{Key: columns[id], Pos: e.Pos, Value: e.Value}, call, r.Schema)
				r.Add(err)
				if err == nil {
					c.calls[len(c.calls)-1].excerpt = excerpt
				}
				if n := len(c.calls); n > 0 && c.late[c.calls[n-1].id] == operator.Accepted {
					accepted[id] = c.entryCombinesCalls
				}
				failures[id] = c.countFailures(r, e, c.triedArguments)
			}
			e.results[call], call.NullIf = columns[id], slices.Clone(failures[id])
			if reduces {
				c.reduced = append(c.reduced, columns[id])
			}
		}
	}
}

// columnOf names the column of a call. Sinks record these names, so an excerpt takes that of its list, if it is free.
func (c *computation) columnOf(id, list string, excerpt aggfunc.Excerpt, input *columnar.Schema) string {
	isTaken := func(name string) bool {
		return slices.ContainsFunc(c.columns, func(o columnar.Column) bool { return o.Name == name })
	}
	if name := freeName(list, input); excerpt != "" && !isTaken(name) {
		return name
	}
	name := freeName(id, input)
	for isTaken(name) {
		name = freeName(name+"'", input)
	}
	return name
}

// selectsObject reports whether the result of a call is an object. The operator emits it as one column.
func selectsObject(call *expr.Call, v spec.Value, schema *columnar.Schema) bool {
	if f, _ := function(call.Name); !f.Selects() && !positionals[f].selects || len(call.Args) == 0 {
		return false
	}
	p, err := expr.Compile(call.Args[0].Text, schema, verb.ObjectOptions(v))
	return err == nil && p.Members() != nil
}

// identity returns a text that is the same for calls that differ only in their spelling.
func identity(call *expr.Call, v spec.Value, schema *columnar.Schema) string {
	return signature(canonicalCall(call, v, schema))
}

// canonicalCall describes a call by the canonical texts of its arguments and its condition.
func canonicalCall(call *expr.Call, v spec.Value, schema *columnar.Schema) statelayout.Call {
	canonical := func(a expr.Arg) string {
		if p, err := expr.Compile(a.Text, schema, verb.ObjectOptions(v)); err == nil {
			return p.Canonical()
		}
		return a.Text
	}
	d := statelayout.Call{Function: call.Name}
	for _, a := range call.Args {
		d.Args = append(d.Args, statelayout.Argument{Text: canonical(a)})
	}
	if call.Where.Text != "" {
		d.Where = canonical(call.Where)
	}
	return d
}

// freeName returns name, with as many apostrophes appended as make it differ from the columns of schema.
func freeName(name string, schema *columnar.Schema) string {
	for schema.Find(name) != nil {
		name += "'"
	}
	return name
}

// aggregateCalls returns the calls of aggregate functions in an expression. Some names, such as max and sum, also name
// scalar functions, so the arguments decide.
func aggregateCalls(v spec.Value, schema *columnar.Schema) ([]*expr.Call, error) {
	all, err := expr.Calls(v.Text, func(name string) bool { _, ok := function(name); return ok })
	if err != nil {
		return nil, verb.WithPosition(v, 0, err)
	}
	if whole, err := expr.ParseCall(v.Text); len(all) == 0 && err == nil && !isScalar(whole.Name) {
		e := spec.Errorf(v.At(whole.From), "unknown-function", "unknown aggregate function %s", whole.Name)
		e.Hint = aggfunc.Hint(whole.Name)
		return nil, e
	}
	var calls []*expr.Call
	for i, call := range all {
		switch n := len(calls); {
		case n > 0 && call.From < calls[n-1].To:
			if !alsoScalar(call) || len(call.Args) == 1 && !mayBeList(call.Args[0], v, schema) {
				return nil, nestedError(calls[n-1], call, v)
			}
		case !alsoScalar(call) || !hasScalarArity(call, v, schema) && !wrapsCollect(call, all[i+1:]):
			calls = append(calls, call)
		}
	}
	return calls, nil
}

func isScalar(name string) bool {
	return slices.ContainsFunc(expr.Functions(), func(f expr.Function) bool { return f.Name == name })
}

func isOwnScalar(name string) bool {
	return slices.ContainsFunc(expr.Functions(), func(f expr.Function) bool { return f.Name == name && f.Category == "program" })
}

// alsoScalar reports whether a call could be a call of a scalar function of the same name.
func alsoScalar(call *expr.Call) bool {
	return len(call.Args) > 0 && call.Where.Text == "" && isScalar(call.Name)
}

// hasScalarArity reports whether a call has more arguments than the aggregate function accepts, and the scalar function
// of that name may accept them.
func hasScalarArity(call *expr.Call, v spec.Value, schema *columnar.Schema) bool {
	fails := func(text string) bool {
		_, err := expr.Compile(text, schema, verb.Options(v))
		return err != nil
	}
	f, _ := function(call.Name)
	return len(call.Args) > f.MaxArgs() && (!fails(textOf(call, v)) || slices.ContainsFunc(call.Args, func(a expr.Arg) bool { return fails(a.Text) }))
}

// wrapsCollect reports whether a call's arguments contain a call that collects a list. later holds the calls that begin
// after this call.
func wrapsCollect(call *expr.Call, later []*expr.Call) bool {
	return slices.ContainsFunc(later, func(c *expr.Call) bool { return c.From < call.To && strings.HasPrefix(c.Name, "collect") })
}

// mayBeList reports whether an argument may be a list. That includes an argument inside a closure, which does not
// compile by itself.
func mayBeList(a expr.Arg, v spec.Value, schema *columnar.Schema) bool {
	p, err := verb.Compile(v, a.Text, a.From, schema, columnar.Invalid)
	return err != nil || p.Type().Nested()
}

func nestedError(outer, inner *expr.Call, v spec.Value) error {
	e := spec.Errorf(v.At(inner.From), "nested-aggregate", "%s cannot stand inside %s, whose arguments and condition are computed from single rows", inner.Name, outer.Name)
	e.Hint = "compute " + textOf(inner, v) + " in an aggregate before this one"
	if inner.From >= outer.Where.From && outer.Where.Text != "" {
		e.Hint = "to end the condition sooner, put the call in parentheses: (" + outer.Name + "(...) where ...)"
	}
	return e
}

// withEntryStage gives an aggregate's plan the stage that computes the entries, if it needs one.
func (c *computation) withEntryStage(r *verb.Reader, plan *operators.Plan) (*operators.Plan, error) {
	if c.entries == nil {
		return plan, nil
	}
	var computed []verb.OutColumn
	var notes []operators.Note
	for _, e := range c.entries {
		p, err := expr.CompileAround(e.Value.Text, e.results, plan.Output, verb.ObjectOptions(e.Value))
		if err != nil {
			r.Add(verb.WithPosition(e.Value, 0, explainEntryError(err, e.Value.Text, r.Schema)))
			continue
		}
		computed, notes = append(computed, verb.ComputedAll(p, plan.Output, e.Key)...), append(notes, verb.Note(e.Key, p))
	}
	if r.Err() == nil && len(c.calls) == 0 {
		r.Errorf(r.Get("compute").Pos, "empty", "compute needs at least one aggregate function, for instance {n: count()}")
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	first := plan.Output.Index(c.columns[0].Name)
	columns := slices.Replace(verb.PassThrough(plan.Output), first, first+len(c.columns), computed...)
	var err error
	plan.After, err = verb.Project(plan.Output, columns, notes)
	return plan, err
}

// explainEntryError improves an error in the expression around aggregate calls.
func explainEntryError(err error, text string, input *columnar.Schema) error {
	e, ok := errors.AsType[*expr.Error](err)
	if !ok {
		return err
	}
	switch name := string([]rune(text)[e.From:e.To]); {
	case e.Rule == "unknown-column" && input.Find(name) != nil:
		e.Rule, e.Msg = "not-aggregated", "column "+name+" has a value in each row, but stands outside of an aggregate function"
		e.Hint = "write sum(" + name + "), last(" + name + ") or the like, or add it to by"
	case e.Rule == "unknown-column" && diagnosis.Of(e).Kind != diagnosis.MisspeltLiteral:
		e.Hint = "the columns of compute do not see each other: repeat the call, which is computed once"
	case e.Rule == "unknown-function" && e.Hint == "":
		e.Hint = aggfunc.Hint(name)
	}
	return e
}
