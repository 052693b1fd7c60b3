package aggregate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/spelling"
)

// The words, blobs and sets of each call follow from the state layout. So a stored layout is read by planning its
// functions for the types that it names, and then calling assignState, as for the calls in a pipeline's file.

// identify returns the operator.Call.ID of a described call, and a text that is the same for calls that differ only in
// their spelling.
func identify(d statelayout.Call, plan *aggfunc.Plan) (id, definition string) {
	d = normalCall(d)
	definition = signature(d)
	for i := range d.Args { // every function skips nulls, so its state is the same with and without them
		d.Args[i].Nullable = false
	}
	if plan.Shared != "" {
		d.Function, d.Args = plan.Shared, d.Args[:1]
	}
	return signature(d), definition
}

// normalCall returns what a call computes, without its spelling and the form in which it runs.
func normalCall(d statelayout.Call) statelayout.Call {
	normal := statelayout.Call{Function: d.Function, Args: slices.Clone(d.Args), Accumulator: d.Accumulator}
	for i, a := range d.Args {
		normal.Args[i].Text = spelling.Normal(a.Text)
	}
	if d.Where != "" {
		normal.Where = spelling.Normal(d.Where)
	}
	return normal
}

// signature joins what a call computes into one name. Stored columns and the records of late calls have such names, so
// the result must not change. Nothing parses it.
func signature(d statelayout.Call) string {
	args := make([]string, len(d.Args))
	for i, a := range d.Args {
		args[i] = a.Text
		if a.Type != "" {
			args[i] += ": " + a.Type
		}
		if a.Nullable {
			args[i] += "|null"
		}
	}
	name := d.Function + "(" + strings.Join(args, ", ") + ")"
	if d.Where != "" {
		name += " where " + d.Where
	}
	if acc := d.Accumulator; acc.FieldOrder != "" {
		name += " keeping {" + acc.Format + "; in the order " + acc.FieldOrder + "}"
	} else if acc.Custom {
		name += " keeping {" + acc.Format + "}"
	}
	return name
}

// storedComputation is the computation of a stored layout. It has locations, but no programs.
type storedComputation struct {
	computation
	zone  *time.Location
	texts []string // the texts of the arguments, which stand in for the programs
}

// readStored returns the computation of a layout that differs from c's only in its calls, or else nil.
func (c *computation) readStored(layout statelayout.Layout) *storedComputation {
	header := layout
	header.Calls, header.Zone = nil, ""
	zone, err := calendar.Zone(cmp.Or(layout.Zone, "UTC"))
	if err != nil || !header.Equal(c.header) {
		return nil
	}
	s := &storedComputation{computation: computation{key: c.key, reserved: c.reserved, multisets: c.multisets, windowless: c.windowless}, zone: zone}
	s.descriptions = layout.Calls
	for _, d := range layout.Calls {
		if !s.addDescribed(d) {
			return nil
		}
	}
	s.assignState()
	if c.sharesSets {
		s.shareSets()
	}
	return s
}

// addDescribed plans a stored call. It returns false if this program cannot work out the size of the call's state.
func (s *storedComputation) addDescribed(d statelayout.Call) bool {
	f, known := function(d.Function)
	if !known || isPositional(f) && !isNeighbor(f) {
		return false
	}
	args := slices.Repeat([]aggfunc.Argument{{Program: -1}}, max(f.MaxArgs(), len(d.Args), 2))
	for i, a := range d.Args {
		args[i].Text = a.Text
		if a.Type == "" {
			continue
		}
		typ, err := columnar.ParseType(a.Type)
		if err != nil {
			return false
		}
		typ.Nullable = a.Nullable || d.Where != ""
		args[i].Type, args[i].Program = typ, s.programOf(a.Text, d.Where)
	}
	if len(d.Args) == 0 && d.Where != "" {
		args[0].Program = s.programOf("", d.Where)
	}
	var excerpt aggfunc.Excerpt
	if len(d.Excerpt) > 0 {
		excerpt = aggfunc.Excerpt(d.Excerpt[0]).With(d.Excerpt[1:]...)
		args[0].Object = excerpt.Merges()
	}
	plan, err := planStored(f, args)
	if err != nil || plan.Accumulator != d.Accumulator || d.OfTable != s.usesTableForm(plan) {
		return false
	}
	k := call{function: f, plan: plan, arg: args[0].Program, by: args[1].Program, conditional: d.Where != "", late: operator.LateRule(d.Late)}
	k.id, k.definition = identify(d, plan)
	k.masked = k.isLate() && !isNeighbor(f) && !countsFailures(f, d.Where)
	if d.OfTable {
		k.plan = plan.OverTable
	}
	k.excerpt = excerpt
	if excerpt != "" {
		if k.plan = aggfunc.PlanExcerpt(f, k.plan, excerpt, s.multisets); k.plan == nil {
			return false
		}
	}
	if f == aggfunc.CountDistinct {
		k.distinctArg = d.Args[0].Text + ": " + args[0].Type.Values()
	}
	s.calls = append(s.calls, k)
	return true
}

// programOf is like computation.program for the argument of a stored call. text is empty for count().
func (s *storedComputation) programOf(text, where string) int {
	switch {
	case text == "":
		text = fmt.Sprintf("(%s) ? true : nil", where)
	case where != "":
		text = fmt.Sprintf("(%s) ? (%s) : nil", where, text)
	}
	if !slices.Contains(s.texts, text) {
		s.texts = append(s.texts, text)
	}
	return slices.Index(s.texts, text)
}

// planStored plans a function for the size of its state.
func planStored(f *aggfunc.Function, args []aggfunc.Argument) (*aggfunc.Plan, error) {
	switch f {
	case previousFunction:
		return aggfunc.PlanPrevious(args[0].Type, 1, false), nil
	case nextFunction:
		return &aggfunc.Plan{}, nil
	}
	plan, err := f.Plan(args)
	if err != nil && f.TakesObject() && args[0].Type.Kind == columnar.List { // a layout shows an object as a list
		args[0].Object = true
		return f.Plan(args)
	}
	return plan, err
}
