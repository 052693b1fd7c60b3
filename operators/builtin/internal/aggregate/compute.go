package aggregate

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// State spaces of an aggregate. The spaces of the elements follow the space of their groups.
const (
	rowSpace     = 0  // the groups of windows
	paneSpace    = 64 // the groups of panes
	elementSpace = 1  // offset of the first element space
)

// computation is the planned `compute` mapping: the calls of aggregate functions, the programs that compute their
// arguments, and the place of each call's state in a group. All instances of an operator share one computation.
type computation struct {
	editable
	input    *columnar.Schema
	columns  []columnar.Column // the result column of each call
	entries  []*entry          // nil if each entry is one call
	programs []*expr.Program   // distinct argument expressions
	// explained has a note per program.
	explained  []operators.Note
	calls      []call
	layout     statestore.Layout
	key        []columnar.Kind // the types of the grouping key
	elements   int             // the number of tables of elements
	multisets  bool            // elements have row counts; see aggfunc.Multiset
	exact      bool            // percentiles are exact; see question.ExactPercentiles
	windowless bool            // the operator is totals
	forOver    bool            // the operator is over
	excerpts   excerptScope
	reduced    []string // the columns of the lists of which some entry needs only an excerpt
	// sharedSets is the number of tables of elements that belong to several calls. They come last; see shareSets.
	sharedSets int
	// reserved is the number of leading words of a group that belong to no call.
	reserved int
	// maxElements is the number of state spaces available for elements.
	maxElements int
	mayFail     bool
	// positions is set if a call breaks ties by source position.
	positions          bool
	descriptions       []statelayout.Call // each call, as the state layout has it
	warnings           spec.Errors
	emptyRow           bool     // there is a result for no input; see totals_empty_row.go
	triedArguments     []string // the last call's arguments that try() makes null; see compute_try.go
	entryCombinesCalls bool     // the entry being planned has several distinct calls; see edit_late_calls.go
	late               operator.LateCalls
	flags              []string // the flag columns of buffered rows; see edit_late_calls.go
	masks              []uint32 // the index of each masked call's mask word
	// definitions has a text for each entry; see operator.Definer.
	definitions map[string]string
	// validating is set once a call has failed on a row, and from the start over a table; see validators.
	validating atomic.Bool
}

// hasHistograms reports whether a call is a percentile.
func (c *computation) hasHistograms() bool {
	return slices.ContainsFunc(c.calls, func(k call) bool { return k.plan.Shared == aggfunc.SharedValues })
}

// call is one call of an aggregate function. It gives one column of the operator's output.
type call struct {
	function *aggfunc.Function
	pos      spec.Pos
	plan     *aggfunc.Plan
	location aggfunc.Location
	args     []int // indexes into programs
	arg, by  int   // the first two arguments, as indexes into programs; -1 for none
	position positionalArgs
	distance int // how many rows away previous() or next() reads
	// distinctArg is the argument of a count_distinct with its type, as in the state's layout; else empty.
	distinctArg string
	// conditional is set if the call has a `where`.
	conditional bool
	// shared is set if an earlier call maintains this call's state.
	shared bool
	// tried is set if the call stands inside try(), so that a result that fails is null.
	tried bool
	// skipsRows is set if the call's result can be null although its group has rows.
	skipsRows bool
	// set is the table of elements that the call shares with other calls, and bit marks the call's elements in that
	// table. bit is 0 if the call shares no set.
	set int
	bit uint64

	excerpt        aggfunc.Excerpt // what the call keeps of its list, or empty; see compute_excerpts.go
	id, definition string          // see identify
	late           operator.LateRule
	flag           int    // of a late call: its index in computation.flags
	masked         bool   // each group has a mask word for this call
	mask           uint32 // the index of the mask word, if masked is set
}

func newCall(f *aggfunc.Function, pos spec.Pos, plan *aggfunc.Plan, args []aggfunc.Argument) call {
	k := call{function: f, pos: pos, plan: plan, arg: args[0].Program, by: args[1].Program}
	for _, a := range args {
		if a.Program >= 0 {
			k.args = append(k.args, a.Program)
		}
	}
	return k
}

// pick appends the call's arguments to dst; values holds the results of all programs.
func (k *call) pick(dst, values []arrow.Array) []arrow.Array {
	for _, program := range k.args {
		dst = append(dst, values[program])
	}
	return dst
}

// newComputation returns a computation without calls.
func newComputation(r *verb.Reader, by []columnar.Column, w window.Assigner, f *fill) *computation {
	c := &computation{input: r.Schema, late: operator.LateCallsOf(r.Config), key: verb.Kinds(by), maxElements: statestore.OperatorSpaces - elementSpace}
	c.exact = r.Values[question.ExactPercentiles].Bool
	if w.Panes > 1 || w.Steps != nil || f != nil {
		c.maxElements -= paneSpace
	}
	if w.Gap > 0 {
		c.reserved = spanWords
	}
	if entries := r.Get("compute").Map; len(entries) > 0 {
		c.options = entries[0].Value
	}
	return c
}

// planCompute plans the `compute` mapping for rows that are grouped by a key and by windows. It returns nil if the
// mapping has errors.
func planCompute(r *verb.Reader, by []columnar.Column, w window.Assigner, f *fill, excerpts excerptScope) *computation {
	c := newComputation(r, by, w, f)
	c.excerpts = excerpts
	v, before := r.Get("compute"), r.ErrorCount()
	switch {
	case len(v.Map) > 0:
	case !v.Set && (len(by) == 0 || r.Get("window").Set):
		r.Errorf(r.Pos, "missing-key", `aggregate needs "compute"`).Hint = "for example compute: {n: count()}; or, for distinct rows, by and no window"
	case v.Set:
		r.Errorf(v.Pos, "empty", "compute needs at least one column, for instance {n: count()}")
	}
	given, windowed := r.Values["window"]
	grouped := !windowed || !window.IsTrailing(given)
	if grouped && r.Values[operator.ShowLacking].Bool {
		v = newComputation(r, by, w, f).withLacking(r, v)
	}
	c.addEntries(r, v)
	if grouped {
		c.refuseNeighbors(r)
	}
	if r.ErrorCount() > before {
		return nil
	}
	if excerpts == mergingExcerpts {
		c.planExcerpts()
	}
	c.assignState()
	return c
}

// add plans a call in the expression of e, whose result is the column e.Key.
func (c *computation) add(e spec.Entry, parsed *expr.Call, schema *columnar.Schema) error {
	f, _ := function(parsed.Name)
	switch {
	case isNeighbor(f) && !c.forOver:
		return c.addNeighbor(f, e, parsed, schema)
	case isPositional(f):
		return c.addPositional(f, e, parsed, schema)
	}
	if limit := f.MaxArgs(); len(parsed.Args) > limit {
		return spec.Errorf(e.Value.At(parsed.Args[limit].From), "arguments", "%s takes %s", f.Name, argumentCount(limit))
	}
	args, err := c.arguments(f, e.Value, parsed, schema)
	if err != nil {
		return err
	}
	plan, err := f.Plan(args)
	if err != nil {
		from := parsed.OpenAt
		if about := (aggfunc.SecondArgError{}); errors.As(err, &about) && args[1].Text != "" {
			from = parsed.Args[1].From
		} else if args[0].Text != "" {
			from = parsed.Args[0].From
		}
		return spec.Errorf(e.Value.At(from), "type-mismatch", "%s", err)
	}
	if c.exact && plan.Exact != nil {
		plan = plan.Exact
	}
	if plan.Elements {
		if c.elements++; c.elements > c.maxElements {
			specErr := spec.Errorf(e.Pos, "range", "this aggregate allows at most %d calls of %s", c.maxElements, f.Name)
			specErr.Hint = "compute the others in a second aggregate of the same rows"
			return specErr
		}
	}
	if f == aggfunc.Count && args[0].Type.Kind == columnar.Bool && !trueOrNil.MatchString(args[0].Text) {
		fault := countOfCondition(e.Value, parsed)
		if !columnName.MatchString(args[0].Text) {
			return fault
		}
		if parsed.Where.Text == "" {
			c.warnings = append(c.warnings, fault)
		}
	}
	if percent, _ := strconv.ParseFloat(args[1].Text, 64); f.TakesConstant() && f != aggfunc.PercentileDisc && percent >= 0.5 && percent < 1 {
		w := spec.Errorf(e.Value.At(parsed.Args[1].From), "percent", "percentiles are from 0 to 100, so %s is near the minimum", args[1].Text)
		w.Hint = fmt.Sprintf("did you mean %.10g?", percent*100)
		c.warnings = append(c.warnings, w)
	}
	k, result := newCall(f, e.Value.At(parsed.From), plan, args), plan.Result
	k.tried, k.conditional = parsed.Tried && plan.MayFail, parsed.Where.Text != ""
	if f == aggfunc.CountDistinct {
		k.distinctArg = verb.Unspaced(args[0].Text) + ": " + c.programs[k.arg].Type().Values()
	}
	k.skipsRows, result.Nullable = result.Nullable, result.Nullable || k.tried
	c.columns, c.calls = append(c.columns, columnar.Column{Name: e.Key, Type: result}), append(c.calls, k)
	c.mayFail = c.mayFail || plan.MayFail
	c.positions = c.positions || plan.Positions
	c.descriptions = append(c.descriptions, describe(f.Name, parsed, args, plan))
	if shown := !countsFailures(f, parsed.Where.Text); c.applyLateRule(shown) && shown {
		c.columns[len(c.columns)-1].Type.Nullable = true
	}
	return nil
}

// trueOrNil matches the arguments that are never false, which count treats as their writer expects.
var trueOrNil = regexp.MustCompile(`^[^?]*\?\s*(true\s*:\s*nil|nil\s*:\s*true)\s*$`)

// columnName matches a column or a field. Counting its values that are not null makes sense for a bool too.
var columnName = regexp.MustCompile(`^\s*(\$env\[[^]]+\]|[\pL\pN_]+)(\??\.[\pL\pN_]+)*\s*$`)

// countOfCondition explains count(condition), which also counts the rows where the condition is false.
func countOfCondition(v spec.Value, parsed *expr.Call) *spec.Error {
	arg := parsed.Args[0]
	condition := arg.Text
	if parsed.Where.Text != "" {
		condition = fmt.Sprintf("(%s) and (%s)", arg.Text, parsed.Where.Text)
	}
	e := spec.Errorf(v.At(arg.From), "count-where", "count(%s) counts every row where the argument is not null, whether true or false", arg.Text)
	e.Hint = fmt.Sprintf("write (count() where %s) for the rows where it is true, or count(int(%s)) for both", condition, arg.Text)
	return e
}

func argumentCount(n int) string {
	if n > 2 {
		return fmt.Sprint(n, " arguments")
	}
	return [...]string{"no argument", "one argument", "two arguments"}[n]
}

// arguments compiles a call's arguments. In rows where the call's `where` is not true, the arguments are null and are
// not evaluated. All functions skip nulls, so they need not know about conditions.
func (c *computation) arguments(f *aggfunc.Function, v spec.Value, parsed *expr.Call, schema *columnar.Schema) (args []aggfunc.Argument, err error) {
	args = slices.Repeat([]aggfunc.Argument{{Program: -1}}, max(f.MaxArgs(), 2))
	if parsed.Where.Text != "" {
		if _, err := verb.Compile(v, parsed.Where.Text, parsed.Where.From, schema, columnar.Bool); err != nil {
			return args, err
		}
	}
	for i, a := range parsed.Args {
		args[i].Text = a.Text
		if i == 1 && f.TakesConstant() {
			break // the second argument is a constant number
		}
		opts := verb.Options(v)
		opts.Objects = i == 0 && f.TakesObject()
		p, err := expr.Compile(a.Text, schema, opts)
		if err != nil {
			return args, verb.WithPosition(v, a.From, err)
		}
		args[i].Type, args[i].Object = p.Type(), p.Members() != nil
		if args[i].Object {
			args[i].Type.Nullable = !slices.ContainsFunc(p.Members(), func(c columnar.Column) bool { return !c.Type.Nullable })
		}
		if parsed.Where.Text != "" {
			if p, err = expr.Compile(fmt.Sprintf("(%s) ? (%s) : nil", parsed.Where.Text, a.Text), schema, opts); err != nil {
				return args, verb.WithPosition(v, 0, err)
			}
			args[i].Type.Nullable = true
		}
		guarded, err := c.nullOnFailure(p, parsed, v, schema)
		if err != nil {
			return args, err
		}
		args[i].Type.Nullable = args[i].Type.Nullable || guarded != p
		args[i].Program = c.program(guarded, shown(a.Text, parsed))
	}
	if len(parsed.Args) == 0 && parsed.Where.Text != "" {
		p, err := verb.Compile(v, fmt.Sprintf("(%s) ? true : nil", parsed.Where.Text), 0, schema, columnar.Invalid)
		if err == nil {
			p, err = c.nullOnFailure(p, parsed, v, schema)
		}
		if err != nil {
			return args, err
		}
		args[0].Program = c.program(p, shown("", parsed))
	}
	return args, nil
}

// describe returns a call for the state layout, including the argument types that determine its state.
func describe(name string, parsed *expr.Call, args []aggfunc.Argument, plan *aggfunc.Plan) statelayout.Call {
	d := statelayout.Call{Function: name, Where: verb.Unspaced(parsed.Where.Text), Accumulator: plan.Accumulator}
	for i, a := range parsed.Args {
		arg := statelayout.Argument{Text: verb.Unspaced(a.Text), Nullable: args[i].Type.Nullable && parsed.Where.Text == ""}
		if args[i].Program >= 0 {
			arg.Type = args[i].Type.Values()
		}
		d.Args = append(d.Args, arg)
	}
	return d
}

// shown returns an argument as explain shows it, with its condition.
func shown(arg string, parsed *expr.Call) string {
	if parsed.Where.Text == "" {
		return arg
	}
	return strings.TrimSpace(arg + " where " + parsed.Where.Text)
}

// program returns the index of p, adding it unless a program with the same text exists.
func (c *computation) program(p *expr.Program, shown string) int {
	for i, known := range c.programs {
		if known.Text() == p.Text() {
			return i
		}
	}
	c.programs = append(c.programs, p)
	c.explained = append(c.explained, operators.Note{Name: "argument", Text: shown, Exact: p.ExactLiterals(), Mode: string(p.Mode())})
	return len(c.programs) - 1
}

// assignState gives every call its words and blobs.
func (c *computation) assignState() {
	words := c.reserved
	blobs := 0
	elements := 0
	c.masks = nil
	for i := range c.calls {
		f := c.calls[i].plan
		if known := c.sharedWith(i); known >= 0 {
			c.calls[i].location, c.calls[i].shared = c.calls[known].location, true
			c.calls[i].mask = c.calls[known].mask
			continue
		}
		c.calls[i].location = aggfunc.Location{Word: uint32(words), Blob: blobs, Element: elements, Key: c.key}
		words += f.Words
		if c.calls[i].masked {
			c.calls[i].mask, c.masks = uint32(words), append(c.masks, uint32(words))
			words++
		}
		blobs += f.Blobs
		if f.Elements {
			elements++
		}
	}
	c.layout, c.elements = statestore.Layout{Words: words + blobs, Blobs: blobs}, elements
}

// sharedWith returns the earlier call whose state call i shares, or -1.
func (c *computation) sharedWith(i int) int {
	one := c.calls[i]
	return slices.IndexFunc(c.calls[:i], func(o call) bool {
		return one.plan.Shared != "" && o.plan.Shared == one.plan.Shared && o.arg == one.arg && o.by == one.by
	})
}

// usesTableForm reports whether a function runs as its Plan.OverTable.
func (c *computation) usesTableForm(f *aggfunc.Plan) bool {
	return f.OverTable != nil && (c.multisets || c.windowless && f.OverTable.SuitsStreams)
}

// withoutWindow switches calls to the forms that they have in totals.
func (c *computation) withoutWindow(ofTable, final bool) {
	c.windowless, c.multisets = true, ofTable
	c.validating.Store(ofTable) // a retraction must fail if its row failed, even in an earlier run
	for i := range c.calls {
		if f := c.calls[i].plan; c.usesTableForm(f) {
			c.calls[i].plan = f.OverTable
			c.descriptions[i].OfTable = true
		}
		if f := c.calls[i].plan; final && f.Final != nil {
			c.calls[i].plan = f.Final
		}
	}
	c.planExcerpts()
}

// openTraces opens t, unless elements occupy every state space.
func (c *computation) openTraces(v *statestore.View, t *table.Traces) error {
	if c.elements >= c.maxElements {
		return nil
	}
	return t.Open(v)
}
