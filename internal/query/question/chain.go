package question

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// WindowStart is the column that the parameter window adds.
const WindowStart = "window_start"

// EmptyRow is a setting of aggregate that no pipeline file has. It gives a stream the row for no input that a table
// has, so that counting no rows gives 0.
const EmptyRow = "(empty row)"

// ExactPercentiles is another such setting. It makes median and the other percentiles run as exact_percentile.
const ExactPercentiles = "(exact percentiles)"

// The names of the steps of a Chain, in their order.
const (
	SieveStep  = "sieved"
	LatestStep = "latest"
	FieldsStep = "fields"
	TotalsStep = "without_totals"
	BegunStep  = "begun"
	WatchStep  = "watched"
	RangeStep  = "in_range"
	MatchStep  = "chosen"
	WhereStep  = "matching"
	TimedStep  = "timed"
	GroupStep  = "groups"
	HavingStep = "having"
	SelectStep = "selected"
)

// Input describes the rows that a query is about.
type Input struct {
	Schema    *columnar.Schema
	Table     *operators.Table // nil for a stream
	EventTime bool             // the rows carry one
	Exact     bool             // percentiles can keep every value

	Sieve  *Sieve      // can be nil
	Fields [][2]string // columns to compute first: name and expression
	Filter string      // an expression that leaves out rows of totals, or ""
	Time   string      // the default time, a column or an expression; "" if there is none
	Hidden []string    // columns that the answer has only if they are selected
	Order  []string    // the columns that order rows by default

	// These can be nil. The first applies to all rows, the second to those in the range of time.
	NarrowTime, NarrowRest *Sieve
	// FinalOf is set for a stream of a table's last rows. The answer is then that of the table.
	FinalOf *operators.Table

	// Present ends a range that has Settings.Now. It is nil if later rows stay.
	Present *Present
	// Watch, if set, sees each batch before from and to apply, with the query's time as its EventTime.
	// Calls can overlap. It can read the columns Watched.
	Watch   func(*columnar.Batch)
	Watched []string

	Operators *operators.Registry // nil: operators.Default
}

// Present is the end of a range that ends now. A filter would hide the later rows from the sources, and so from the notes.
type Present struct {
	Last    int64                 // the last time in the range, in microseconds
	Column  string                // the timestamp to compare with Last, if that is not the query's time
	LeftOut func(*columnar.Batch) // gets each batch that has a later row; calls can overlap
}

// Step is one operator of a Chain.
type Step struct {
	Name   string
	Verb   string // "" for a step that no pipeline needs
	Config spec.Config
	Plan   *operators.Plan
}

// Term is a column by which rows are sorted.
type Term struct {
	Column                 int
	Descending, NullsFirst bool
	Rank                   func(string) float64 // if set, text is sorted by this first
}

// Chain is a checked query. The rows of its last step begin with the columns of Answer, and may continue with
// others that Order and Key refer to.
type Chain struct {
	Steps  []Step
	Answer *columnar.Schema
	Order  []Term
	Stated int              // how many terms of Order the query states; the others break ties
	Table  *operators.Table // of the rows before select; nil for a stream
	Key    []int            // the columns of Table.Key
	Notes  []string

	Selected []spec.Entry // the expressions of Answer
	Time     string       // an expression for the time of the input; "" if it has none
	// TimeColumn is the input's column if Time is only that. Timed is set if the answer depends on Time.
	TimeColumn string
	Timed      bool

	matchable []string // the columns that match can name
}

// planner builds a Chain. Its Input describes the rows after the steps so far.
type planner struct {
	Input
	q        Query
	settings Settings
	chain    Chain
	time     *expr.Program
	items    []item // a spec.Pos refers to one by its Line
}

// Plan checks a query against its input. The error is an *Error.
func Plan(q Query, s Settings, in Input) (*Chain, error) {
	p := &planner{Input: in, q: q, settings: s}
	return p.plan(p.planSieve, p.planFields, p.planTime, p.planFilters, p.planGroups, p.planAnswer)
}

// PlanRows returns the steps between a source and the SQL that reads it. They remove in.Hidden. The error is an *Error.
func PlanRows(q Query, s Settings, in Input) (*Chain, error) {
	p := &planner{Input: in, q: q, settings: s}
	return p.plan(p.planSieve, p.planFields, p.planTime, p.planFilters, p.noteNumerals, p.removeHidden)
}

func (p *planner) plan(stages ...func() error) (*Chain, error) {
	for _, stage := range stages {
		if err := stage(); err != nil {
			return nil, err
		}
	}
	return &p.chain, nil
}

func (p *planner) removeHidden() error {
	if p.Hidden == nil {
		return nil
	}
	entries := p.entries(p.selected())
	p.chain.Selected = entries.Map
	return p.add(SelectStep, "map", map[string]spec.Value{"columns": entries})
}

func (p *planner) planFields() error {
	var fields []item
	for _, f := range p.Fields {
		fields = append(fields, item{param: "schema", name: f[0], text: f[1]})
	}
	if fields != nil {
		if err := p.add(FieldsStep, "set", map[string]spec.Value{"columns": p.entries(fields)}); err != nil {
			return err
		}
	}
	return p.filter(TotalsStep, item{param: "schema", text: p.Filter})
}

func (p *planner) planTime() (err error) {
	p.sieve("with_time", p.NarrowTime)
	it := single("time", cmp.Or(strings.TrimSpace(p.q.Time), p.Time))
	p.chain.Timed = p.q.From != "" || p.q.To != "" || p.q.Window != ""
	text := expression(p.Schema, it.text)
	options := expr.Options{Deterministic: true, Zone: p.settings.Zone}
	program, err := expr.Compile(text, p.Schema, options)
	if err == nil && program.Type().Kind == columnar.Date {
		text = "timestamp(" + text + ")"
		program, err = expr.Compile(text, p.Schema, options)
	}
	switch fault, failed := errors.AsType[*expr.Error](err); {
	case err == nil && program.Type().Kind == columnar.Timestamp:
		p.time, p.chain.Time = program, text
		p.chain.TimeColumn, _ = program.Column()
	case p.q.Time == "" && !p.chain.Timed:
	case p.q.Time == "":
		return Invalid("time", "from, to and window need a time, and the source shows none; name its column, or give an expression")
	case failed:
		return it.refuse(fault, fault.From)
	default:
		e := it.errorf(`this is %s, not a time; convert it with timestamp(x), parse_time(x, "%%d.%%m.%%Y") or from_unix(x, "s")`, program.Type().Values())
		e.Rule = "type-mismatch"
		return e
	}
	return nil
}

func (p *planner) planFilters() error {
	if p.Present != nil && p.time != nil {
		p.chain.Steps = append(p.chain.Steps, begun(p.Schema, p.time, p.Present))
	}
	if p.Watch != nil && p.time != nil {
		p.chain.Steps = append(p.chain.Steps, timed(WatchStep, p.Schema, p.time, p.Watched, p.Watch))
	}
	operand := p.chain.Time
	if p.chain.TimeColumn == "" {
		operand = "(" + operand + ")"
	}
	var bounds []string
	if from := p.settings.From; !from.IsZero() {
		bounds = append(bounds, fmt.Sprintf("%s >= timestamp(%q)", operand, TimeText(from)))
	}
	if to := p.settings.To; !to.IsZero() {
		bounds = append(bounds, fmt.Sprintf("%s < timestamp(%q)", operand, TimeText(to)))
	}
	if err := p.filter(RangeStep, item{param: "time", text: strings.Join(bounds, " and ")}); err != nil {
		return err
	}
	p.sieve("with_values", p.NarrowRest)
	if err := p.planMatch(); err != nil {
		return err
	}
	return p.filter(WhereStep, single("where", p.q.Where))
}

func (p *planner) planGroups() error {
	if !p.q.Groups() {
		if p.q.Having != "" {
			return Invalid("having", "it filters groups, so it needs by, window or compute; to filter rows, use where")
		}
		return nil
	}
	keys := named("by", p.q.By, p.Schema)
	if err := cmp.Or(p.checkNumerals(keys...), p.refuseConstants(keys)); err != nil {
		return err
	}
	if p.q.Window != "" {
		text := fmt.Sprintf("truncate(%s, %q)", p.chain.Time, p.q.Window)
		if p.settings.Zone.String() != "UTC" {
			text = fmt.Sprintf("truncate(%s, %q, %q)", p.chain.Time, p.q.Window, p.q.Zone)
		}
		keys = slices.Insert(keys, 0, item{param: "window", name: WindowStart, text: text})
	}
	by := spec.Value{Type: spec.Names, Set: len(keys) > 0}
	for _, e := range p.entries(keys).Map {
		by.Names = append(by.Names, spec.Value{Set: true, Pos: e.Pos, Text: e.Key})
		if p.Schema.Find(e.Key) == nil || e.Value.Text != expression(p.Schema, e.Key) {
			by.Map = append(by.Map, e)
		}
	}
	compute := named("compute", p.q.Compute, p.Schema)
	for _, it := range compute {
		if err := cmp.Or(p.checkNumerals(it), p.refuseQuoted(it, quotedArgument)); err != nil {
			return err
		}
	}
	if compute == nil {
		compute = []item{{param: "compute", name: "count", text: "count()"}}
		if slices.ContainsFunc(keys, func(it item) bool { return it.name == "count" }) {
			compute[0].name = "count_"
		}
	}
	rows, at := p.Schema, len(p.chain.Steps)
	config := map[string]spec.Value{"by": by, "compute": p.entries(compute), EmptyRow: {Bool: true}, ExactPercentiles: {Bool: p.Exact}}
	if err := p.add(GroupStep, "aggregate", config); err != nil {
		return err
	}
	plan := p.chain.Steps[at].Plan
	if plan.Positions && p.Table == nil && (!p.EventTime || p.q.Time != "") { // first, last and the like
		p.chain.Steps, p.chain.Timed = slices.Insert(p.chain.Steps, at, timed(TimedStep, rows, p.time, nil, nil)), true
	}
	p.Table = plan.Table
	p.Hidden = nil
	p.Order = nil
	return p.filter(HavingStep, single("having", p.q.Having))
}
