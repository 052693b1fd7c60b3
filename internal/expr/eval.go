package expr

import (
	"fmt"
	"math/big"
	"sort"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/regex"
	"github.com/millrace/millrace/operators/columnar"
)

// Eval evaluates a Program. It owns the scratch memory, so it belongs to one
// goroutine; make one per operator instance.
type Eval struct {
	p *Program

	// The batch of the current call.
	b    *columnar.Batch
	n    int   // rows in the columns
	cols []vec // loaded columns, by index in the schema
	have []bool

	now      int64 // now(), read once per call
	knowsNow bool

	// See Follow.
	follows bool
	latest  int64

	// See evaluateDistinct.
	shares bool
	pause  int // batches

	// Variables of let, by slot.
	vars        []vec
	rowVars     []value
	outerFaults []*Fault // see outerVariable

	// Scratch.
	ints   pool[int64]
	floats pool[float64]
	bytes  pool[uint8]
	texts  pool[string]
	tags   pool[value]
	sels   pool[int32]
	all    []int32 // 0, 1, 2, …
	arena  []byte  // text that was computed in this call

	// The results of the steps of roundedArith nodes. The first two are stacks, since an operand can be such a node too.
	stepVecs  []vec
	stepUnits []int64
	stepInts  []*big.Int

	kernels  map[*stateful]kernel
	patterns regex.Cache
	roots    []knownRoot // by row; see powerKernel

	maxText int  // maxBatchText
	tooMuch bool // the text of this call exceeds maxText

	// Faults of this call.
	failed []uint8 // by row; nil until the first fault
	errs   RowErrors

	out output

	// Of column programs over lists.
	attempt
	held     []vec // see hold
	heldSels [][]int32
	listText []byte // what collectTextLists has copied

	// Of the row interpreter.
	meter
	rowMemory
	stack    []value        // arguments of the calls in progress
	args     [maxArgs]value // of the kernel that runs
	typed    map[untypedKey]typed
	elements map[*array.List][]arrow.Array // see elementsOf
}

// New returns an evaluator with its own scratch memory.
func (p *Program) New() *Eval {
	n := len(p.schema.Columns)
	return &Eval{p: p, shares: p.sharesResults(), maxText: maxBatchText, cols: make([]vec, n), have: make([]bool, n),
		vars: make([]vec, p.slots), rowVars: make([]value, p.slots), outerFaults: make([]*Fault, p.slots),
		meter: meter{maxWork: p.maxWork}, typed: map[untypedKey]typed{}, kernels: map[*stateful]kernel{}}
}

// Run evaluates the expression for the rows of b.Sel. The array has length b.Rows and type
// Type().Arrow(); unselected and failed rows are undefined. It is valid until the next Run
// or Filter on this Eval, and is one of b.Cols if the expression is just a column.
//
// Run returns an error if the batch does not match the program's schema or produces more
// than 256 MiB of text, which a smaller batch may avoid. Per-row failures are in RowErrors.
func (e *Eval) Run(b *columnar.Batch) (arrow.Array, *RowErrors, error) {
	return e.run(b, e.mode())
}

func (e *Eval) mode() Mode {
	if e.follows && e.p.root.info().opaque {
		return Rows // each time moves the log on, so no row can be evaluated twice
	}
	return e.p.mode
}

func (e *Eval) run(b *columnar.Batch, mode Mode) (arrow.Array, *RowErrors, error) {
	if err := e.begin(b); err != nil {
		return nil, nil, err
	}
	if c, ok := e.p.root.(*column); ok {
		return b.Cols[c.index], nil, nil
	}
	if e.p.typ.Kind == columnar.List {
		arr, err := e.runLists(b.Sel, mode)
		if err != nil {
			return nil, nil, e.wrap(err)
		}
		return arr, e.end(), nil
	}
	v := e.evaluateDistinct(b.Sel, mode)
	defer e.release(&v)
	if e.tooMuch {
		return nil, nil, e.wrap(errTooMuchText)
	}
	arr, err := e.out.array(e, &v, e.p.root.info().t.kind, b.Sel)
	if err != nil {
		return nil, nil, e.wrap(err)
	}
	return arr, e.end(), nil
}

// Filter returns the rows of b.Sel for which a boolean program is true (not false, not
// null, not failed), ascending and never nil. They are written into the memory of into,
// which may be nil, is grown as needed, and must not be b.Sel.
func (e *Eval) Filter(b *columnar.Batch, into []int32) ([]int32, *RowErrors, error) {
	return e.runFilter(b, into, e.mode())
}

func (e *Eval) runFilter(b *columnar.Batch, into []int32, mode Mode) ([]int32, *RowErrors, error) {
	if k := e.p.root.info().t.kind; k != kBool {
		return nil, nil, fmt.Errorf("filter by %q: the expression is %s, not bool", excerpt(e.p.text), k)
	}
	if err := e.begin(b); err != nil {
		return nil, nil, err
	}
	var sel []int32
	if mode == Columns && !e.p.root.info().opaque {
		sel = e.filter(e.p.root, b.Sel)
	} else {
		v := e.evaluateDistinct(b.Sel, mode)
		sel = e.whereTrue(&v, b.Sel)
		e.release(&v)
	}
	if into = append(into[:0], e.dropFailed(sel)...); into == nil {
		into = []int32{} // as Batch.Sel, nil would be all rows
	}
	toPool(&e.sels, sel)
	if e.tooMuch {
		return nil, nil, e.wrap(errTooMuchText)
	}
	return into, e.end(), nil
}

// begin checks the batch and resets the per-call state.
func (e *Eval) begin(b *columnar.Batch) error {
	if len(b.Cols) != len(e.cols) {
		return e.wrap(fmt.Errorf("the batch has %d columns, the program was compiled for %d", len(b.Cols), len(e.cols)))
	}
	for _, c := range e.p.reads {
		if err := checkColumn(b, c, e.p.schema.Columns[c]); err != nil {
			return e.wrap(err)
		}
	}
	for _, c := range e.p.reads {
		if e.have[c] {
			e.release(&e.cols[c])
			e.have[c] = false
		}
	}
	e.out.release(e)
	e.releaseHeld()
	clear(e.elements)
	e.b = b
	e.n = b.Rows
	e.knowsNow = false
	e.tooMuch = false
	e.sels.minCap = b.Rows + 1
	if e.arena = e.arena[:0]; cap(e.arena) > maxKeptText {
		e.arena = nil
	}
	e.errs.List = e.errs.List[:0]
	if e.failed != nil {
		toPool(&e.bytes, e.failed)
		e.failed = nil
	}
	return nil
}

// wrap adds the expression to an error that affects the whole batch.
func (e *Eval) wrap(err error) error {
	return fmt.Errorf("evaluate %q: %w", excerpt(e.p.text), err)
}

// end sorts the faults; nil if there were none.
func (e *Eval) end() *RowErrors {
	if len(e.errs.List) == 0 {
		return nil
	}
	sort.Slice(e.errs.List, func(i, j int) bool { return e.errs.List[i].Row < e.errs.List[j].Row })
	return &e.errs
}

// dropFailed removes the rows that failed, in place. A node such as `x == nil` is true or
// false even if x failed.
func (e *Eval) dropFailed(rows []int32) []int32 {
	if e.failed == nil {
		return rows
	}
	k := 0
	for _, i := range rows {
		rows[k] = i
		k += int(e.failed[i] ^ 1)
	}
	return rows[:k]
}

// evaluate returns the values of a program whose type is a scalar.
func (e *Eval) evaluate(sel []int32, mode Mode) vec {
	root := e.p.root
	if mode == Rows {
		return e.rowByRow(sel)
	}
	if !root.info().opaque {
		return root.columns(e, sel)
	}
	v, marked := e.attemptColumns(sel)
	if len(marked) == 0 {
		return v
	}
	out, again := e.newVec(root.info().t.kind.lane()), e.rowByRow(marked)
	e.scatter(&out, &v, e.rows(sel))
	e.scatter(&out, &again, marked)
	e.release(&again)
	return out
}

// rowByRow evaluates with the row interpreter.
func (e *Eval) rowByRow(sel []int32) vec {
	root := e.p.root
	out := e.newVec(root.info().t.kind.lane())
	text := 0
	for _, i := range e.rows(sel) {
		e.beginRow()
		v, fault := root.row(e, i)
		if fault != nil {
			e.addFault(i, fault)
			v = nullValue
		}
		if text += len(v.s); text > e.maxText {
			e.tooMuch, v = true, nullValue
		}
		e.set(&out, i, v)
	}
	return out
}

// mark notes that row i has failed. In an attempt that leaves the row to the interpreter.
func (e *Eval) mark(i int32) {
	if e.failed == nil {
		e.failed = e.zeroed()
	}
	e.failed[i] = 1
}

// fail reports a fault of row i at node n, unless the row has failed before.
func (e *Eval) fail(n *base, i int32, msg string) {
	if e.attempting {
		e.mark(i)
	} else if e.failed == nil || e.failed[i] == 0 {
		e.addFault(i, e.fault(n, msg))
	}
}

// failWith is fail for an error, which may have a diagnosis.
func (e *Eval) failWith(n *base, i int32, err error) {
	if e.attempting {
		e.mark(i)
	} else if e.failed == nil || e.failed[i] == 0 {
		e.addFault(i, e.faultOf(n, err))
	}
}

func (e *Eval) addFault(i int32, f *Fault) {
	e.mark(i)
	e.errs.List = append(e.errs.List, RowError{Row: i, Err: f})
}

func (e *Eval) fault(n *base, msg string) *Fault {
	return &Fault{Text: e.p.text, From: n.from, To: n.to, Msg: msg}
}

func (e *Eval) faultOf(n *base, err error) *Fault {
	if lazy, ok := err.(*textError); ok {
		err = lazy.Unwrap() // once for both uses
	}
	return diagnosis.With(e.fault(n, err.Error()), diagnosis.Of(err))
}

// filter returns the rows of sel where n is true, in a slice from e.sels.
func (e *Eval) filter(n node, sel []int32) []int32 {
	if f, ok := n.(filterer); ok {
		return f.filter(e, sel)
	}
	v := n.columns(e, sel)
	out := e.whereTrue(&v, sel)
	e.release(&v)
	return out
}

// whereTrue returns the rows of sel where a boolean column is true.
func (e *Eval) whereTrue(v *vec, sel []int32) []int32 {
	rows := e.rows(sel)
	out := fromPool(&e.sels, len(rows)+1)
	k := 0
	for _, i := range rows {
		out[k] = i
		k += int(v.tri[i&v.mask] & 1)
	}
	return out[:k]
}

// clock returns now() of this call in microseconds.
func (e *Eval) clock() int64 {
	if !e.knowsNow {
		e.now, e.knowsNow = time.Now().UnixMicro(), true
	}
	return e.now
}
