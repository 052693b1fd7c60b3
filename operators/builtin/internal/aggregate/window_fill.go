package aggregate

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

var fillFields = []spec.Field{
	{Name: "with", Type: spec.Enum, Values: []string{"zero", "null", "previous"}, Default: "zero", Doc: "the computed values of a filled row: zero (null in non-numeric columns), null, or the key's previous non-null result. Counts are always zero, which identifies filled rows. Sums follow `sums`", Example: "previous"},
	{Name: "sums", Type: spec.Enum, Values: []string{"zero", "previous"}, Default: "zero", Doc: "what `sum` gives in a filled row under `with: previous`. Zero suits amounts, and previous suits levels. Required if an expression divides by a sum"},
	{Name: "for", Type: spec.Duration, Doc: "how long to keep filling after a key's last non-empty window", Example: "1h"},
}

// fill configures the results of windows in which a key has no rows.
type fill struct {
	with string
	sums spec.Value
	span int64 // microseconds from the end of the last window with rows
}

// planFill reads the `fill` mapping; nil if there is none.
func planFill(v spec.Value, w window.Assigner) (*fill, error) {
	if !v.Set {
		return nil, nil
	}
	span := v.Sub.Get("for")
	if w.Panes > 1 || w.Steps != nil || w.Gap > 0 {
		return nil, spec.Errorf(v.Pos, "window", "fill requires a tumbling window")
	}
	if !span.Set {
		return nil, spec.Errorf(v.Pos, "fill-for", "fill needs for: how long to keep emitting rows for an idle key")
	}
	length, err := verb.Micros(span)
	if err != nil {
		return nil, err
	}
	switch windows := length / w.Grid.Length(); {
	case windows < 1:
		return nil, spec.Errorf(span.Pos, "range", "for is shorter than a window, %s, so nothing would be filled", w.Size)
	case windows > window.MaxOverlap:
		return nil, spec.Errorf(span.Pos, "range", "an idle key would get %d rows; the limit is %d", windows, window.MaxOverlap)
	}
	f := &fill{with: v.Sub.Get("with").Text, sums: v.Sub.Get("sums"), span: length}
	if f.sums.Set && f.with != "previous" {
		return nil, spec.Errorf(f.sums.Pos, "fill-sums", "sums applies only to with: previous; remove it")
	}
	return f, nil
}

// checkDivisions refuses a sum that may be a divisor, unless `sums` is stated. Zero would fail the division, and the
// previous sum would count twice in any other column.
func (f *fill) checkDivisions(c *computation) error {
	if f == nil || f.with != "previous" || f.sums.Set {
		return nil
	}
	for _, e := range c.entries {
		for _, call := range e.calls {
			before := string([]rune(e.Value.Text)[:call.From])
			if call.Name == aggfunc.Sum.Name && (strings.ContainsAny(before, "/%") || strings.Contains(before, "idiv")) {
				err := spec.Errorf(e.Value.At(call.From), "fill-sums", "%s may divide by a sum, which is 0 in a filled row", e.Key)
				err.Hint = "to repeat the ratio, add sums: previous to fill, and write each amount as count() == 0 ? 0 : sum(x); " +
					"or add sums: zero, and put the division in try(...), which gives null"
				return err
			}
		}
	}
	return nil
}

// column returns the type of a computed column that may be filled.
func (f *fill) column(of call, t columnar.Type) columnar.Type {
	t.Nullable = t.Nullable || f.with != "previous" && !f.zero(of)
	return t
}

// zero reports whether a function's column is zero in empty windows. Counts always are,
// which identifies filled rows.
func (f *fill) zero(of call) bool {
	zeroSum := f.with == "previous" && of.function == aggfunc.Sum && f.sums.Text == "zero"
	return of.plan.Counts || (f.with == "zero" || zeroSum) && isNumber(of.plan.Result.Kind)
}

// warnings flags zero-filled columns that are neither counts nor sums.
func (f *fill) warnings(c *computation) (found spec.Errors) {
	for i, call := range c.calls {
		if f != nil && !call.plan.Counts && f.zero(call) && call.function != aggfunc.Sum {
			w := spec.Errorf(call.pos, "fill-zero", "%s is 0 in empty windows, which looks like a real result", c.columns[i].Name)
			w.Hint = "use with: null or with: previous in fill"
			found = append(found, w)
		}
	}
	return found
}

func isNumber(k columnar.Kind) bool {
	return k == columnar.Int64 || k == columnar.Float64 || k == columnar.Decimal
}

// accumulators returns the accumulators to use for empty windows.
func (f *fill) accumulators(c *computation, accs []aggfunc.Accumulator) []aggfunc.Accumulator {
	quiet := slices.Clone(accs)
	for i, call := range c.calls {
		if zero := f.zero(call); zero || f.with != "previous" {
			quiet[i] = zeroOrNull{accs[i], zero}
		}
	}
	return quiet
}

// zeroOrNull emits zero or null, regardless of state.
type zeroOrNull struct {
	aggfunc.Accumulator
	zero bool
}

func (b zeroOrNull) Emit(_ *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for range slots {
		if b.zero {
			out.AppendZero()
		} else {
			out.AppendNull()
		}
	}
}

// filling implements tumbling windows with fill. A closing window carries its keys over to
// the next, along with each key's last non-empty window and, for with: previous, its state.
type filling struct {
	windowState
	fill    *fill
	blank   []aggfunc.Accumulator // replaces accs for empty windows
	carried *statestore.Tables    // keys carried over, per window
	last    uint32                // the word with a key's last window
	found   statekey.Builder
	pairs   aggfunc.Merge
	repeat  aggfunc.Merge // the subset of pairs that carryLastResult merges for one function
	result  columnar.Buffer
}

// carriedLayout returns the layout of a carried key: the functions' state, and the word at lastWord.
func (c *computation) carriedLayout() statestore.Layout {
	return statestore.Layout{Words: c.layout.Words + 1, Blobs: c.layout.Blobs}
}

// lastWord returns the index of the word in which a carried key has the label of its last window with rows.
func (c *computation) lastWord() uint32 { return uint32(c.layout.Words - c.layout.Blobs) }

// carriedTables opens the tables of carried keys.
func carriedTables(v *statestore.View, c *computation) (*statestore.Tables, error) {
	return v.Paged(paneSpace, c.carriedLayout())
}

// dropCarried deletes carried keys left by an earlier version of the pipeline that had fill.
func dropCarried(v *statestore.View, c *computation) error {
	if c.elements >= paneSpace {
		return nil // the space holds elements
	}
	carried, err := carriedTables(v, c)
	if err != nil {
		return err
	}
	for _, label := range carried.Namespaces(nil) {
		carried.Drop(label)
	}
	return nil
}

func (f *filling) open(v *statestore.View) (err error) {
	f.last = f.compute.lastWord()
	f.carried, err = carriedTables(v, f.compute)
	return err
}

func (f *filling) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	return f.closeDue(watermark, f.next, func(label int64) error { return f.close(label, out, c) })
}

// next returns the first window that has rows or carried keys.
func (f *filling) next() (label int64, found bool) {
	label, found = f.panes.rows.First()
	if carried, more := f.carried.First(); more && (!found || carried < label) {
		return carried, true
	}
	return label, found
}

// close emits a window and carries its keys over to the next window. Phase 0 handles the keys with rows, and phase 1
// the idle keys.
func (f *filling) close(label int64, out operators.Output, c *resultEmitter) error {
	groups, carried := f.panes.rows.Lookup(label), f.carried.Lookup(label)
	err := f.closing.walk(label, 0, groups, func(t *statestore.Table, slots []statestore.Slot) error {
		if err := c.emit(t, label, slots, f.results, out); err != nil {
			return err
		}
		if repeats, err := f.carry(label, t, slots, func(statestore.Slot) int64 { return label }); !repeats || err != nil {
			return err
		}
		return f.carryLastResults(carried)
	})
	if err != nil {
		return err
	}
	err = f.closing.walk(label, 1, carried, func(t *statestore.Table, slots []statestore.Slot) error {
		return f.emitIdle(label, groups, t, slots, out, c)
	})
	if err != nil {
		return err
	}
	f.panes.drop(label)
	f.carried.Drop(label)
	return nil
}

// emitIdle emits and carries over the carried keys in slots that have no row in groups.
func (f *filling) emitIdle(label int64, groups, t *statestore.Table, slots []statestore.Slot, out operators.Output, c *resultEmitter) error {
	found, err := f.found.FetchFrom(groups, t, slots)
	if err != nil {
		return err
	}
	idle := slots[:0]
	for i, s := range slots {
		if found[i] == 0 {
			idle = append(idle, s)
		}
	}
	if start, end := f.windows.Bounds(label); start < end { // else a change of the zone's offset skips the window
		if err := c.emit(t, label, idle, f.blank, out); err != nil {
			return err
		}
	}
	if repeats, err := f.carry(label, t, idle, func(s statestore.Slot) int64 { return int64(t.Words()[s+f.last]) }); !repeats || err != nil {
		return err
	}
	return f.compute.merge(f.accs, &f.pairs)
}

// carry copies the keys that are still to be filled to the next window, and pairs them in f.pairs. It reports whether
// the caller must carry their results too, as `with: previous` requires. It compares labels, not end times, so that
// seven days are seven windows across a daylight saving change.
func (f *filling) carry(label int64, from *statestore.Table, slots []statestore.Slot, last func(statestore.Slot) int64) (repeats bool, err error) {
	m, next := &f.pairs, f.windows.Grid.Next(label, 1)
	m.Src = slices.DeleteFunc(slots, func(s statestore.Slot) bool { return next-last(s) > f.fill.span })
	if len(m.Src) == 0 {
		return false, nil
	}
	m.From.Table, m.Into.Table = from, f.carried.At(next)
	if err := m.Locate(); err != nil {
		return false, err
	}
	for i, s := range m.Src {
		m.Into.Table.Words()[m.Dst[i]+f.last] = uint64(last(s))
	}
	return f.fill.with == "previous", nil
}

// carryLastResults carries over each function's last non-null result for the keys in f.pairs. earlier,
// if not nil, holds what was carried into this window.
func (f *filling) carryLastResults(earlier *statestore.Table) error {
	before, err := f.found.FetchFrom(earlier, f.pairs.From.Table, f.pairs.Src)
	if err != nil {
		return err
	}
	for i, call := range f.compute.calls {
		if call.shared || call.plan.Counts {
			continue
		}
		if err := f.carryLastResult(f.results[i], f.compute.columns[i].Type, earlier, before); err != nil {
			return err
		}
	}
	return nil
}

// carryLastResult carries over a function's result from this window or, if that is null, from the
// key's slot in earlier.
func (f *filling) carryLastResult(acc aggfunc.Accumulator, result columnar.Type, earlier *statestore.Table, before []statestore.Slot) error {
	m, all := &f.repeat, &f.pairs
	f.result.Reset(result)
	acc.Emit(all.From.Table, all.Src, &f.result, func(int, error) {})
	m.Into, m.From = all.Into, all.From
	m.Src, m.Dst = m.Src[:0], m.Dst[:0]
	for i, s := range all.Src {
		if !f.result.IsNull(i) {
			m.Src, m.Dst = append(m.Src, s), append(m.Dst, all.Dst[i])
		}
	}
	if err := acc.Merge(m); err != nil {
		return err
	}
	m.From.Table = earlier
	m.Src = m.Src[:0]
	m.Dst = m.Dst[:0]
	for i, s := range before {
		if s != 0 && f.result.IsNull(i) {
			m.Src, m.Dst = append(m.Src, s), append(m.Dst, all.Dst[i])
		}
	}
	if len(m.Src) == 0 {
		return nil
	}
	return acc.Merge(m)
}
