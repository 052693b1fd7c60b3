package builtin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// Windows that end with a row: each row has one, with those of its key up to it.
const (
	lastTime = "last"
	lastRows = "last_rows"
)

// trailingFields are those of `window`.
var trailingFields = []spec.Field{
	{Name: lastTime, Type: spec.Duration, Min: "1us", Doc: "for each row, the rows of its key in this time up to it, itself included; the row leaves with all its columns and those of `compute`", Example: "10m"},
	{Name: lastRows, Type: spec.Int, Min: "1", Max: "10000", Doc: "the same over so many rows of its key", Example: "100"},
}

const trailingDoc = `
With ` + "`{last: 10m}`" + ` and ` + "`{last_rows: 100}`" + ` nothing is put together: each row leaves with all its columns, and ` + "`compute`" + ` adds
columns over the rows of its key up to it. Of rows of one time, those that come first by source, partition and position
are the earlier ones. A row that is exactly ` + "`last`" + ` older no longer counts. Rows wait until the watermark, less ` + "`lateness`" + `, has
passed them, and the rows of each key leave in the order of event time.

What a row costs does not grow with its window: each function merges about three states, in some hundred nanoseconds. Those
whose state is a list take longer, ` + "`median` and `percentile`" + ` over more than 100 values tens of microseconds, and the list that
` + "`collect`" + ` gives is made for each row. State and memory hold what the functions need of each row in a window, about 150 bytes. With
` + "`last_rows`" + ` that is so for every key that there ever was; where keys come and go, say ` + "`last`" + `.
`

// isTrailing says whether a ` + "`window`" + ` ends with each row.
func isTrailing(window spec.Value) bool {
	return window.Sub.Get(lastTime).Set || window.Sub.Get(lastRows).Set
}

// trailingWindow is one of them, planned.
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
			return w, spec.Errorf(given.Pos, "window", "a window of %s ends with its row; %s is for the other windows", kind, name)
		}
	}
	if w.rows = kind == lastRows; w.rows {
		w.size = length.Int
	} else if w.size, err = ticks(length); err != nil {
		return w, err
	}
	w.lateness, err = ticks(v.Sub.Get("lateness"))
	return w, err
}

func (w trailingWindow) String() string {
	if w.rows {
		return fmt.Sprintf("last %d rows", w.size)
	}
	return "last " + spec.DurationText(micros(w.size))
}

// planTrailing plans an aggregate with such a window.
func planTrailing(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	by, errs := planBy(in.Config.Get("by"), schema)
	w, err := planTrailingWindow(in.Config.Get("window"))
	errs = appendErrors(errs, err)
	if fill := in.Config.Get("fill"); fill.Set {
		errs = append(errs, spec.Errorf(fill.Pos, "window", "fill is for tumbling windows; each row has a window of its own here"))
	}
	if emit := in.Config.Get("emit"); emit.Text == onChange {
		errs = append(errs, spec.Errorf(emit.Pos, "emit", "each row leaves once, with the results up to it; leave emit out"))
	}
	compute, err := planCompute(in.Config.Get("compute"), schema, by, windows{panes: 1})
	if err != nil {
		return nil, appendErrors(errs, err)
	}
	output, err := trailingSchema(in.Config.Get("compute"), schema, compute)
	errs = appendErrors(errs, err)
	if len(errs) > 0 {
		return nil, errs
	}
	waiting, args, computed, err := trailingArguments(schema, compute.programs)
	if err != nil {
		return nil, err
	}
	key, columns := keyColumns(by, schema)
	through := map[string]string{}
	for _, c := range schema.Columns {
		through[c.Name] = c.Name
	}
	return &operators.Plan{
		Output: output, Columns: [][]string{columnsOf(schema, compute.programs, key...)}, Through: []map[string]string{through}, Class: operators.Exact, Key: [][]string{key}, Positions: true,
		MayFail:        compute.mayFail || anyMayFail(compute.programs),
		Timing:         pointTiming(w.lateness, 0),
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("by {%s} %s compute %s", keyText(by), w, strings.Join(compute.notes, ", ")),
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and what the functions need of the %s of each key", pastText(w.lateness), w),
		Notes:          compute.explained,
		Warnings:       compute.warnings,
		New: func() (operators.Operator, error) {
			return newTrailing(waiting, output, columns, args, newEvaluator(computed), w, compute), nil
		},
	}, nil
}

// trailingSchema is the input's columns and those of compute.
func trailingSchema(compute spec.Value, schema *columnar.Schema, c *computation) (*columnar.Schema, error) {
	columns := slices.Clone(schema.Columns)
	var errs spec.Errors
	for i, e := range compute.Map {
		if schema.Index(e.Key) >= 0 {
			specErr := spec.Errorf(e.Pos, "duplicate", "the rows have a column %q already", e.Key)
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

// trailingArguments is the columns of rows that wait: those of the input, then the
// arguments that have to be computed. A row that fails does so when it comes. args is where
// the value of each program stands.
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
