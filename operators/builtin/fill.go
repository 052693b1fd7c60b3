package builtin

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

var fillFields = []spec.Field{
	{Name: "with", Type: spec.Enum, Values: []string{"zero", "null", "previous"}, Default: "zero", Doc: "the computed values of a filled row: zero (null in non-numeric columns), null, or the key's previous non-null result. Counts are always zero, which identifies filled rows", Example: "previous"},
	{Name: "for", Type: spec.Duration, Doc: "how long to keep filling after a key's last non-empty window", Example: "1h"},
}

// fill is what windows of a key without rows give.
type fill struct {
	with string
	span int64 // microseconds from the end of the last window with rows
}

// planFill reads the `fill` mapping; nil if there is none.
func planFill(v spec.Value, w windows) (*fill, error) {
	if !v.Set {
		return nil, nil
	}
	span := v.Sub.Get("for")
	if w.panes > 1 || w.steps != nil || w.gap > 0 {
		return nil, spec.Errorf(v.Pos, "window", "fill requires a tumbling window")
	}
	if !span.Set {
		return nil, spec.Errorf(v.Pos, "fill-for", "fill needs for: how long to keep emitting rows for an idle key")
	}
	length, err := ticks(span)
	if err != nil {
		return nil, err
	}
	switch windows := length / w.grid.Longest(); {
	case windows < 1:
		return nil, spec.Errorf(span.Pos, "range", "for is shorter than a window, %s, so nothing would be filled", w.size)
	case windows > maxOverlap:
		return nil, spec.Errorf(span.Pos, "range", "an idle key would get %d rows; the limit is %d", windows, maxOverlap)
	}
	return &fill{with: v.Sub.Get("with").Text, span: length}, nil
}

// column is the type of a computed column that may be filled.
func (f *fill) column(of *aggfunc.Plan, t columnar.Type) columnar.Type {
	t.Nullable = t.Nullable || f.with != "previous" && !f.zero(of)
	return t
}

// zero says whether a function's column is zero in windows without rows. Counts are, whatever
// the others hold: so one can tell these windows.
func (f *fill) zero(of *aggfunc.Plan) bool {
	return of.Counts || f.with == "zero" && isNumber(of.Result.Kind)
}

// warnings are what lint says of columns that would be zero and are no amounts.
func (f *fill) warnings(compute spec.Value, c *computation) (found spec.Errors) {
	for i, e := range compute.Map {
		name, _, _ := strings.Cut(e.Value.Text, "(")
		if of := c.calls[i].plan; f != nil && !of.Counts && f.zero(of) && strings.TrimSpace(name) != aggfunc.Sum.Name {
			w := spec.Errorf(e.Value.Pos, "fill-zero", "%s is 0 in empty windows, which looks like a real result", e.Key)
			w.Hint = "use with: null or with: previous in fill"
			found = append(found, w)
		}
	}
	return found
}

func isNumber(k columnar.Kind) bool {
	return k == columnar.Int64 || k == columnar.Float64 || k == columnar.Decimal
}

// accumulators are those whose results windows without rows have.
func (f *fill) accumulators(c *computation, accs []aggfunc.Accumulator) []aggfunc.Accumulator {
	quiet := slices.Clone(accs)
	for i, call := range c.calls {
		if zero := f.zero(call.plan); zero || f.with != "previous" {
			quiet[i] = blank{accs[i], zero}
		}
	}
	return quiet
}

// blank gives zero or null, whatever a function has in its state.
type blank struct {
	aggfunc.Accumulator
	zero bool
}

func (b blank) Emit(_ *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for range slots {
		if b.zero {
			out.AppendZero()
		} else {
			out.AppendNull()
		}
	}
}

// filling makes tumbling windows in which keys go on having results for a while. A window
// that closes hands its keys on to the next one, with the last window in which they had
// rows, and their state if that is to be repeated.
type filling struct {
	windows windows
	compute *computation
	accs    []aggfunc.Accumulator
	blank   []aggfunc.Accumulator // accs as they are for windows without rows
	panes   *windowTables         // of the aggregate, which adds rows
	carried *statestore.Tables    // what windows have been handed
	last    uint32                // the word with a key's last window
	idle    []statestore.Slot
	key     []byte
	pairs   aggfunc.Merge
	repeat  aggfunc.Merge // those of pairs that have a result to be repeated, by function
	result  columnar.Buffer
}

// silentKeys are the tables of what is handed on: the functions' state, then a word.
func carriedTables(v *statestore.View, c *computation) (*statestore.Tables, error) {
	return v.Tables(paneSpace, statestore.Layout{Words: c.layout.Words + 1, Blobs: c.layout.Blobs})
}

// forgetSilent drops what windows were handed when the pipeline still had a fill.
func dropCarried(v *statestore.View, c *computation) error {
	if c.elements >= paneSpace {
		return nil // the space is one of elements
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
	f.last = uint32(f.compute.layout.Words - f.compute.layout.Blobs)
	f.carried, err = carriedTables(v, f.compute)
	return err
}

func (f *filling) discard() {}

func (f *filling) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	for {
		label, found := f.panes.rows.First()
		if carried, more := f.carried.First(); more && (!found || carried < label) {
			label, found = carried, true
		}
		if !found || !f.windows.due(label, watermark) {
			return nil
		}
		if err := f.close(label, out, c); err != nil {
			return err
		}
		f.panes.drop(label)
		f.carried.Drop(label)
	}
}

// close emits a window and hands its keys on.
func (f *filling) close(label int64, out operators.Output, c *resultEmitter) error {
	table, carried := f.panes.rows.Lookup(label), f.carried.Lookup(label)
	if table != nil {
		if err := c.emit(table, label, f.accs, out); err != nil {
			return err
		}
		if err := f.carry(label, table, carried, table.Slots(f.pairs.Src[:0]), func(statestore.Slot) int64 { return label }); err != nil {
			return err
		}
	}
	if carried == nil {
		return nil
	}
	f.idle = f.idle[:0]
	for _, s := range c.sorter.Sort(carried) {
		if table != nil {
			f.key = carried.Key(f.key[:0], s)
			if _, has := table.Find(carried.Partition(s), f.key); has {
				continue
			}
		}
		f.idle = append(f.idle, s)
	}
	start, end := f.windows.bounds(label)
	if err := c.emitSlots(carried, f.idle, func(statestore.Slot) (int64, int64) { return start, end }, f.blank, out); err != nil {
		return err
	}
	return f.carry(label, carried, nil, append(f.pairs.Src[:0], f.idle...), func(s statestore.Slot) int64 { return int64(carried.Words()[s+f.last]) })
}

// hand gives those keys of a window to the next one that have results there. Labels are
// compared, not ends, so that seven days are as many windows when the clocks change. earlier
// is what the window was handed itself, if there may be results to go on with.
func (f *filling) carry(label int64, from, earlier *statestore.Table, slots []statestore.Slot, last func(statestore.Slot) int64) error {
	m, next := &f.pairs, f.windows.grid.Next(label, 1)
	m.Src = slices.DeleteFunc(slots, func(s statestore.Slot) bool { return next-last(s) > f.windows.fill.span })
	if len(m.Src) == 0 {
		return nil
	}
	m.From.Table, m.Into.Table = from, f.carried.At(next)
	if err := m.Locate(); err != nil {
		return err
	}
	for i, s := range m.Src {
		m.Into.Table.Words()[m.Dst[i]+f.last] = uint64(last(s))
	}
	if f.windows.fill.with != "previous" {
		return nil
	}
	if earlier == nil {
		return f.compute.merge(f.accs, m)
	}
	for i, call := range f.compute.calls {
		if call.shared || call.plan.Counts {
			continue
		}
		if err := f.carryLastResult(f.accs[i], call.plan.Result, earlier); err != nil {
			return err
		}
	}
	return nil
}

// keep hands on a function's last result that is not null: the window's, or the one before.
func (f *filling) carryLastResult(acc aggfunc.Accumulator, result columnar.Type, earlier *statestore.Table) error {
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
	m.From.Table, m.Src, m.Dst = earlier, m.Src[:0], m.Dst[:0]
	for i, s := range all.Src {
		if !f.result.IsNull(i) {
			continue
		}
		f.key = all.From.Table.Key(f.key[:0], s)
		if before, ok := earlier.Find(all.From.Table.Partition(s), f.key); ok {
			m.Src, m.Dst = append(m.Src, before), append(m.Dst, all.Dst[i])
		}
	}
	return acc.Merge(m)
}
