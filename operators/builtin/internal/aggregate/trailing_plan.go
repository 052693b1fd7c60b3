package aggregate

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// trailingVersion is the state version. 2: buffered rows can be in panes longer than a second; 3: rows can be stored by key.
const trailingVersion = 3

// planTrailing plans an aggregate with a trailing window.
func planTrailing(c *verb.Reader, by verb.Key) (*operators.Plan, error) {
	w, err := window.PlanTrailing(c.Get("window"))
	c.Add(err)
	if fill := c.Get("fill"); fill.Set {
		c.Errorf(fill.Pos, "window", "fill requires a tumbling window")
	}
	if emit := c.Get("emit"); emit.Text == onChange {
		c.Errorf(emit.Pos, "emit", "a trailing window emits each row exactly once; remove emit")
	}
	excerpts := noExcerpts
	if w.Unlimited {
		excerpts = allExcerpts
	}
	schema, compute := c.Schema, planCompute(c, by.Columns, window.Assigner{}, nil, excerpts)
	if compute == nil {
		return nil, c.Err()
	}
	if w.Unlimited {
		compute.reserved = 1 // the number of rows
		compute.planExcerpts()
		compute.assignState()
		compute.warnOfPercentiles("row", "key", "unless keys have few rows, use percentile, which estimates; or give the window a length")
	} else if !w.Rows {
		compute.warnOfReducedLists("row", "window", "unless windows stay small, limit the window by a number of rows, or let it begin at the key's first row")
	}
	output := trailingSchema(c, compute)
	expire := c.Micros(table.ExpireField.Name)
	if err == nil {
		checkTrailing(c, w, compute, expire)
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	waiting, err := compute.waitingColumns(by.Names)
	if err != nil {
		return nil, err
	}
	compute.header, compute.newest = layoutHeader(by, w.Layout()), trailingVersion
	compute.zoneless, compute.convert = true, func(v *converter) error { return convertTrailing(v, w) }
	timing := verb.PointTiming(w.Lateness, w.Next)
	if !w.KeepsKeys() {
		timing.Reach = w.Size + w.Next + 1
	}
	return compute.finish(c, by, &operators.Plan{
		Output: output, Columns: [][]string{verb.ColumnsOf(schema, compute.programs, by.Names...)}, Through: verb.AllThrough(schema), Class: operators.Exact, Key: [][]string{by.Names}, Positions: true,
		MayFail:        compute.mayFail || verb.AnyMayFail(compute.programs),
		Timing:         timing,
		StateVersion:   trailingVersion,
		OldestState:    1,
		StateLayout:    compute.withCalls(compute.header),
		KeepsEventTime: true,
		Keeps:          trailingKeeps(w, expire),
		Notes:          compute.explained,
		Warnings:       append(compute.warnings, trailingWarnings(c, by, w, compute)...),
		KeepsTraces:    true,
		Holds: func(wanted [][]string) traits.HeldRows {
			needs := verb.Kept(waiting.schema, wanted[0], ownColumns(waiting.schema, by.Indexes, waiting.args))
			needs = slices.DeleteFunc(needs, func(c columnar.Column) bool { return slices.Contains(waiting.late, c.Name) })
			return rowbuffer.Audit(rowbuffer.Buffer{Space: waitingSpace, Needs: needs}, rowbuffer.Buffer{Space: lookaheadSpace, Needs: needs})
		},
		New: func() (operators.Operator, error) {
			return newTrailing(waiting.schema, output, by.Indexes, waiting.args, verb.NewEvaluator(waiting.computed), w, expire, compute), nil
		},
	})
}

// checkTrailing checks that the calls and `expire` suit a trailing window.
func checkTrailing(c *verb.Reader, w window.Trailing, compute *computation, expire int64) {
	compute.checkNeighbors(c, w)
	if expire > 0 && !w.KeepsKeys() {
		c.Errorf(c.Get(table.ExpireField.Name).Pos, "window", "this window frees a key when its rows have left it, so expire does not apply").
			Hint = "remove expire; it is for last: unlimited and last_rows"
	}
	if w.Unlimited && compute.elements > maxRunningElements {
		c.Errorf(c.Get("compute").Pos, "range", "running totals have at most %d functions that keep distinct values", maxRunningElements)
	}
}

// trailingWarnings flags state that grows without bound, unless the file says `expire: never`.
func trailingWarnings(c *verb.Reader, by verb.Key, w window.Trailing, compute *computation) (found spec.Errors) {
	expire := c.Get(table.ExpireField.Name)
	if w.KeepsKeys() && len(by.Names) > 0 && !expire.Set {
		e := spec.Errorf(c.Get("window").Pos, "state-unbounded", "this window keeps every key forever")
		e.Hint = "set expire: 30d to forget keys that are idle for that long, or expire: never if there are few"
		found = append(found, diagnosis.WithKind(e, diagnosis.KeepsEveryKey))
	}
	for _, k := range compute.calls {
		if w.Unlimited && (k.plan.Elements || k.plan.KeepsValues) && !(expire.Set && expire.Duration == 0) {
			e := spec.Errorf(k.pos, "state-unbounded", "%s keeps the values of a key for as long as the key has rows", k.function.Name)
			e.Hint = "give the window a length, or set expire: never if that is intended"
			found = append(found, e)
		}
	}
	return found
}

// trailingKeeps describes the state for explain.
func trailingKeeps(w window.Trailing, expire int64) string {
	text := "rows until the watermark is " + verb.PastText(w.Lateness+w.Next)
	switch {
	case w.Unlimited:
		text += ", and the running totals of each key"
	case w.Rows:
		text += fmt.Sprintf(", and what the functions need of the last %d rows of each key", w.Size)
	case !w.OnlyNext():
		text += ", and what the functions need of the last " + spec.DurationText(verb.Duration(w.Size)) + " of each key"
	}
	if expire > 0 {
		text += " until it has been idle for " + spec.DurationText(verb.Duration(expire))
	}
	return text
}

// trailingSchema returns the input's columns followed by the computed columns.
func trailingSchema(c *verb.Reader, compute *computation) *columnar.Schema {
	list, before := c.Get("compute"), c.ErrorCount()
	for _, e := range list.Map {
		if c.Schema.Index(e.Key) >= 0 {
			c.Errorf(e.Pos, "duplicate", "column %q already exists", e.Key).Hint = "choose another name: a row keeps its columns"
		}
	}
	output, err := columnar.NewSchema(slices.Concat(c.Schema.Columns, compute.columns)...)
	if err != nil && c.ErrorCount() == before {
		c.Errorf(list.Pos, "duplicate", "%s", err)
	}
	return output
}

// waitingColumns describes the rows that a trailing aggregate buffers: the input columns, the computed arguments, and
// the flags of late calls. Arguments are computed before buffering, so that a bad row fails on arrival.
type waitingColumns struct {
	schema   *columnar.Schema
	args     []int // the column of each program, and then of each flag
	computed []*expr.Program
	late     []string // the columns that only late calls need, and that older rows lack
}

func (c *computation) waitingColumns(key []string) (w waitingColumns, err error) {
	columns := slices.Clone(c.input.Columns)
	w.late = append(c.lateColumns(key), c.flags...)
	for i, p := range c.programs {
		if name, ok := p.Column(); ok {
			w.args = append(w.args, c.input.Index(name))
			continue
		}
		name := rowbuffer.ComputedPrefix + expr.Redact(p.Text())
		w.args, w.computed = append(w.args, len(columns)), append(w.computed, p)
		columns = append(columns, columnar.Column{Name: name, Type: p.Type()})
		if !c.readByOthers(i, (*call).isLate) {
			w.late = append(w.late, name)
		}
	}
	for _, name := range c.flags {
		w.args, columns = append(w.args, len(columns)), append(columns, columnar.Column{Name: name, Type: table.FlagType})
	}
	for i, column := range columns {
		columns[i].Type.Nullable = column.Type.Nullable || slices.Contains(w.late, column.Name)
	}
	w.schema, err = columnar.NewSchema(columns...)
	return w, err
}
