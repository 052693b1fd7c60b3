package builtin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// Trailing windows: each row has its own, covering the rows of its key up to itself.
const (
	lastTime = "last"
	lastRows = "last_rows"
)

// trailingFields are the `window` fields for trailing windows.
var trailingFields = []spec.Field{
	{Name: lastTime, Type: spec.Duration, Min: "1us", Doc: "a trailing window per row: the rows of its key during this time, up to and including the row, which is emitted with the `compute` columns added", Example: "10m"},
	{Name: lastRows, Type: spec.Int, Min: "1", Max: "10000", Doc: "like `last`, but over this many rows of the key", Example: "100"},
}

// isTrailing reports whether a `window` mapping describes a trailing window.
func isTrailing(window spec.Value) bool {
	return window.Sub.Get(lastTime).Set || window.Sub.Get(lastRows).Set
}

// trailingWindow is a planned trailing window.
type trailingWindow struct {
	size     int64 // microseconds, or rows
	rows     bool
	lateness int64
}

func planTrailingWindow(v spec.Value) (w trailingWindow, err error) {
	kind, length, err := windowKind(v)
	if err != nil {
		return w, err
	}
	for _, name := range []string{"longest", "offset", "zone"} {
		if given := v.Sub.Get(name); given.Set {
			return w, spec.Errorf(given.Pos, "window", "a %s window ends with its row, so %s does not apply", kind, name)
		}
	}
	if w.rows = kind == lastRows; w.rows {
		w.size = length.Int
	} else if w.size, err = verb.Ticks(length); err != nil {
		return w, err
	}
	w.lateness, err = verb.Ticks(v.Sub.Get("lateness"))
	return w, err
}

func (w trailingWindow) String() string {
	if w.rows {
		return fmt.Sprintf("last %d rows", w.size)
	}
	return "last " + spec.DurationText(verb.Micros(w.size))
}

// planTrailing plans an aggregate with a trailing window.
func planTrailing(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	by, errs := verb.PlanBy(in.Config.Get("by"), schema)
	w, err := planTrailingWindow(in.Config.Get("window"))
	errs = verb.AppendErrors(errs, err)
	if fill := in.Config.Get("fill"); fill.Set {
		errs = append(errs, spec.Errorf(fill.Pos, "window", "fill requires a tumbling window"))
	}
	if emit := in.Config.Get("emit"); emit.Text == onChange {
		errs = append(errs, spec.Errorf(emit.Pos, "emit", "a trailing window emits each row exactly once; remove emit"))
	}
	compute, err := planCompute(in.Config.Get("compute"), schema, by, windows{panes: 1})
	if err != nil {
		return nil, verb.AppendErrors(errs, err)
	}
	output, err := trailingSchema(in.Config.Get("compute"), schema, compute)
	errs = verb.AppendErrors(errs, err)
	if len(errs) > 0 {
		return nil, errs
	}
	waiting, args, computed, err := trailingArguments(schema, compute.programs)
	if err != nil {
		return nil, err
	}
	key, columns := verb.KeyColumns(by, schema)
	through := map[string]string{}
	for _, c := range schema.Columns {
		through[c.Name] = c.Name
	}
	return &operators.Plan{
		Output: output, Columns: [][]string{verb.ColumnsOf(schema, compute.programs, key...)}, Through: []map[string]string{through}, Class: operators.Exact, Key: [][]string{key}, Positions: true,
		MayFail:        compute.mayFail || verb.AnyMayFail(compute.programs),
		Timing:         verb.PointTiming(w.lateness, 0),
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("by {%s} %s compute %s", verb.KeyText(by), w, strings.Join(compute.notes, ", ")),
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and what the functions need of the %s of each key", verb.PastText(w.lateness), w),
		Notes:          compute.explained,
		Warnings:       compute.warnings,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return newTrailing(waiting, output, columns, args, verb.NewEvaluator(computed), w, compute), nil
		},
	}, nil
}

// trailingSchema returns the input's columns and those of compute.
func trailingSchema(compute spec.Value, schema *columnar.Schema, c *computation) (*columnar.Schema, error) {
	columns := slices.Clone(schema.Columns)
	var errs spec.Errors
	for i, e := range compute.Map {
		if schema.Index(e.Key) >= 0 {
			specErr := spec.Errorf(e.Pos, "duplicate", "column %q already exists", e.Key)
			specErr.Hint = "choose another name: a row keeps its columns"
			errs = append(errs, specErr)
		}
		columns = append(columns, c.columns[i])
	}
	if len(errs) > 0 {
		return nil, errs
	}
	output, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, spec.Errorf(compute.Pos, "duplicate", "%s", err)
	}
	return output, nil
}

// trailingArguments returns the schema of buffered rows: the input columns, then the computed
// arguments, so that a row fails on arrival. args gives the column of each program.
func trailingArguments(schema *columnar.Schema, programs []*expr.Program) (waiting *columnar.Schema, args []int, computed []*expr.Program, err error) {
	columns := slices.Clone(schema.Columns)
	for _, p := range programs {
		if name, ok := p.Column(); ok {
			args = append(args, schema.Index(name))
			continue
		}
		args = append(args, len(columns))
		columns = append(columns, columnar.Column{Name: "= " + p.Text(), Type: p.Type()})
		computed = append(computed, p)
	}
	waiting, err = columnar.NewSchema(columns...)
	return waiting, args, computed, err
}
