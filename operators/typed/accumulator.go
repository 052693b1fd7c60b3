package typed

import (
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// maxAccBytes is half of what a state value may have.
const maxAccBytes = 8 << 20

// accumulator runs an Agg on the groups of a table. A group has
//
//	a word    its number of rows
//	words     the Acc itself, if it is small and holds no pointer; the functions change it in place
//	a blob    why the group has failed, if it has
//	a blob    otherwise the Acc, which is decoded once for all the group's rows in a batch
//
// The program's functions run in loops that recover from a panic, so that no row pays for a defer.
type accumulator[In, Acc, Out any] struct {
	*aggregate[In, Acc, Out]
	at     aggfunc.Location
	reader *bind.Reader[In]
	calls  gocall.Counter
	nulls  []nullableArg // of the current batch
	all    bool          // every argument is among nulls

	// These are fields because they would escape from a local variable.
	row        In
	acc, other Acc
	result     Out
	column     [1]*columnar.Buffer

	encoded []byte
	order   []uint64
	rows    []int32
	slots   []statestore.Slot
}

// nullableArg is an argument that has nulls.
type nullableArg struct {
	arrow.Array
	pointer bool
}

func (f *aggregate[In, Acc, Out]) newAccumulator(m *bind.Match[In], at aggfunc.Location) *accumulator[In, Acc, Out] {
	return &accumulator[In, Acc, Out]{aggregate: f, at: at, reader: m.Reader()}
}

// begin moves to the arguments of another batch.
func (a *accumulator[In, Acc, Out]) begin(args []arrow.Array) {
	a.reader.Reset(args)
	a.nulls = a.nulls[:0]
	for i, arg := range args {
		if arg.NullN() > 0 {
			a.nulls = append(a.nulls, nullableArg{arg, a.in.Schema().Columns[i].Type.Nullable})
		}
	}
	a.all = len(a.nulls) == len(args)
}

func (a *accumulator[In, Acc, Out]) skips(row int32) bool {
	all := a.all
	for _, arg := range a.nulls {
		null := arg.IsNull(int(row))
		if null && !arg.pointer {
			return true
		}
		all = all && null
	}
	return all
}

// recovered is deferred, and turns a panic of one of the Agg's functions into an error.
func (a *accumulator[In, Acc, Out]) recovered(function string, err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%s: %s: %w", a.name, function, gocall.Recovered(r))
	}
}

// validator is an aggfunc.Validator. It adds each row to an empty Acc.
func (a *accumulator[In, Acc, Out]) validator(args []arrow.Array, rows []int32, fail func(int32, error)) {
	a.begin(args)
	for _, row := range rows {
		if a.skips(row) {
			continue
		}
		if err := a.addAlone(row); err != nil {
			fail(row, err)
		}
	}
}

func (a *accumulator[In, Acc, Out]) addAlone(row int32) (err error) {
	defer a.recovered("Add", &err)
	if err := a.reader.Read(int(row), &a.row); err != nil {
		return fmt.Errorf("%s: %w", a.name, err)
	}
	a.acc = *new(Acc)
	a.Agg.Add(&a.acc, a.row)
	return nil
}

// Add implements aggfunc.Accumulator.
func (a *accumulator[In, Acc, Out]) Add(p *aggfunc.Input, _ arrow.Array) error {
	a.begin(p.Args)
	if a.words > 0 {
		return a.addRows(p, p.Rows, p.Slots)
	}
	a.sortByGroup(p)
	for rows, slots := a.rows, a.slots; len(rows) > 0; {
		s, n := slots[0], 1
		for n < len(slots) && slots[n] == s {
			n++
		}
		if _, err := a.load(p.Table, s, &a.acc); err != nil {
			return err
		}
		if err := a.addRows(p, rows[:n], slots[:n]); err != nil {
			return err
		}
		if err := a.store(p.Table, s); err != nil {
			return err
		}
		rows, slots = rows[n:], slots[n:]
	}
	return nil
}

// sortByGroup sets a.rows and a.slots to those of p that are not skipped.
func (a *accumulator[In, Acc, Out]) sortByGroup(p *aggfunc.Input) {
	a.order = a.order[:0]
	a.rows = a.rows[:0]
	a.slots = a.slots[:0]
	for j, row := range p.Rows {
		if !a.skips(row) {
			a.order = append(a.order, uint64(p.Slots[j])<<32|uint64(row))
		}
	}
	slices.Sort(a.order)
	for _, pair := range a.order {
		a.rows, a.slots = append(a.rows, int32(pair)), append(a.slots, statestore.Slot(pair>>32))
	}
}

// addRows adds or retracts rows, and fails the groups in which that panics.
func (a *accumulator[In, Acc, Out]) addRows(p *aggfunc.Input, rows []int32, slots []statestore.Slot) error {
	for len(rows) > 0 {
		j, cause := a.addUntilFailure(p, rows, slots)
		switch {
		case cause == nil:
			return nil
		case p.Unvalidated:
			return fmt.Errorf("%w; %w", cause, aggfunc.ErrUnvalidated)
		}
		if err := a.fail(p.Table, slots[j], cause.Error()); err != nil {
			return err
		}
		rows, slots = rows[j+1:], slots[j+1:]
	}
	return nil
}

// addUntilFailure returns the index of the row that has failed, if one has.
func (a *accumulator[In, Acc, Out]) addUntilFailure(p *aggfunc.Input, rows []int32, slots []statestore.Slot) (j int, err error) {
	update := a.Agg.Add
	function := "Add"
	step := uint64(1)
	if p.Retract {
		update = a.Retract
		function = "Retract"
		step = ^uint64(0)
	}
	defer a.recovered(function, &err)
	words := p.Table.Words()
	acc := &a.acc
	nulls := len(a.nulls) > 0
	for j = 0; j < len(rows); j++ {
		if nulls && a.skips(rows[j]) {
			continue
		}
		count := &words[slots[j]+a.at.Word]
		if a.words > 0 {
			acc = (*Acc)(unsafe.Add(unsafe.Pointer(count), 8))
		}
		if *count += step; *count == 0 { // the last row takes a failure with it, and what rounding has left
			*acc = *new(Acc)
			if err := p.Table.SetBlob(slots[j], a.at.Blob, nil); err != nil {
				return j, err
			}
			continue
		}
		if err := a.reader.Read(int(rows[j]), &a.row); err != nil {
			return j, fmt.Errorf("%s: %w", a.name, err)
		}
		a.calls.Count()
		update(acc, a.row)
	}
	return j, nil
}

// Merge implements aggfunc.Accumulator.
func (a *accumulator[In, Acc, Out]) Merge(m *aggfunc.Merge) error {
	for i, s := range m.Src {
		if err := a.mergeGroup(m.Into.Table, m.Dst[i], m.From.Table, s); err != nil {
			return err
		}
	}
	return nil
}

func (a *accumulator[In, Acc, Out]) mergeGroup(into *statestore.Table, d statestore.Slot, from *statestore.Table, s statestore.Slot) error {
	have, more := into.Words()[d+a.at.Word], from.Words()[s+a.at.Word]
	if more == 0 {
		return nil
	}
	into.Words()[d+a.at.Word] = have + more
	if cause := from.Blob(s, a.at.Blob); cause != nil {
		return a.fail(into, d, string(cause))
	}
	acc, err := a.load(into, d, &a.acc)
	if err != nil {
		return err
	}
	other, err := a.load(from, s, &a.other)
	if err != nil {
		return err
	}
	if have == 0 {
		*acc = *other
	} else if cause := a.merge(acc, other); cause != nil {
		return a.fail(into, d, cause.Error())
	}
	return a.store(into, d)
}

func (a *accumulator[In, Acc, Out]) merge(acc, other *Acc) (err error) {
	defer a.recovered("Merge", &err)
	a.calls.Count()
	a.Agg.Merge(acc, *other)
	return nil
}

// Emit implements aggfunc.Accumulator.
func (a *accumulator[In, Acc, Out]) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	a.column[0] = out
	for j, s := range slots {
		if t.Words()[s+a.at.Word] == 0 {
			out.AppendNull()
		} else if err := a.emit(t, s); err != nil {
			out.AppendNull()
			fail(j, err)
		}
	}
}

func (a *accumulator[In, Acc, Out]) emit(t *statestore.Table, s statestore.Slot) (err error) {
	if cause := t.Blob(s, a.at.Blob); cause != nil {
		return errors.New(string(cause))
	}
	acc, err := a.load(t, s, &a.acc)
	if err != nil {
		return err
	}
	defer a.recovered("Result", &err)
	a.calls.Count()
	a.result = a.Result(*acc)
	if err := a.out.AppendTo(a.column[:], &a.result); err != nil {
		return fmt.Errorf("the result of %s: %w", a.name, err)
	}
	return nil
}

// load returns a group's Acc: in its words, or else decoded into spare.
func (a *accumulator[In, Acc, Out]) load(t *statestore.Table, s statestore.Slot, spare *Acc) (*Acc, error) {
	if a.words > 0 {
		return (*Acc)(unsafe.Pointer(&t.Words()[s+a.at.Word+1])), nil
	}
	switch blob := t.Blob(s, a.at.Blob+1); {
	case blob == nil:
		*spare = *new(Acc)
	case a.state.Flat():
		copy(memoryOf(spare), blob)
	default:
		if err := a.state.Decode(blob, spare); err != nil {
			return nil, fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return spare, nil
}

// store writes a.acc to a group, unless its Acc lies in its words.
func (a *accumulator[In, Acc, Out]) store(t *statestore.Table, s statestore.Slot) error {
	if a.words > 0 {
		return nil
	}
	blob := memoryOf(&a.acc)
	if !a.state.Flat() {
		var err error
		if a.encoded, err = a.state.Append(a.encoded[:0], &a.acc); err != nil {
			return a.fail(t, s, fmt.Sprintf("%s: %v", a.name, err))
		}
		blob = a.encoded
	}
	if len(blob) > maxAccBytes {
		return a.fail(t, s, fmt.Sprintf("%s: the accumulator takes more than %d MiB", a.name, maxAccBytes>>20))
	}
	return t.SetBlob(s, a.at.Blob+1, blob)
}

// fail makes a group's result an error, unless it is one.
func (a *accumulator[In, Acc, Out]) fail(t *statestore.Table, s statestore.Slot, cause string) error {
	const longest = 1 << 10 // a panic can quote anything
	if t.Blob(s, a.at.Blob) != nil {
		return nil
	}
	return t.SetBlob(s, a.at.Blob, fmt.Appendf(nil, "%.*s", longest, cause))
}

func memoryOf[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }
