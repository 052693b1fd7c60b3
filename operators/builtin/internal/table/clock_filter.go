package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

const (
	// maxBounds is the most comparisons with now() that a filter can have. A row's status word holds a side for each.
	maxBounds = 16
	// shownBit is set in the status of a row that has been emitted.
	shownBit = 1 << 63
	// statusWord is the index of a row's status. It follows the word that rowIDTable uses.
	statusWord = 1
	// clockIndexSpace is the state space of the clock indexes. It follows the spaces of rowIDTable.
	clockIndexSpace = 2
	// touchBytes estimates the memory that an epoch needs for a row that enters or leaves the result, besides its
	// values.
	touchBytes = 256
	// forecastMs is how far NextChange looks ahead. Within it a cutoff cannot both fall and recover.
	forecastMs = int(30 * time.Minute / time.Millisecond)
)

var clockRowLayout = statestore.Layout{Words: 3, Blobs: 1}

// clockFilter runs a filter whose condition calls now(). Its result is a table, which rows enter and leave as time
// passes. Each comparison with now() is a bound: it compares a value of the row with a cutoff that depends on the
// clock. A row is shown while it is in the result.
//
// A timer for each row would need the time at which a comparison changes. But a bound such as a month ago has no
// inverse, and at times falls back. So each epoch computes the cutoffs, and looks for the rows that they have crossed.
//
//  1. A row is stored under its key or ID from its arrival until it is retracted, or can never be shown again.
//  2. Its status says whether it is shown, and on which side each index has it. So a retraction matches what was
//     emitted, whatever the clock says.
//  3. Input and clock only write or touch rows. The end of the epoch recomputes their status, and emits the differences.
//  4. A row that HoldTable keeps out is indexed on the wrong side, so the next search finds it, also after a restart.
type clockFilter struct {
	verb.NoHooks
	*clockPlan
	view    *statestore.View
	store   rowIDTable // stores a timedRow for each row; its IDs are unused if the input is a table with a key
	changes NetChanges // the epoch's changes, if the input is a table with a key
	indexes []*clockIndex
	now     int64
	held    bool // see HoldTable

	condition *expr.Eval
	evaluator *verb.Evaluator
	columns   []int // the output's columns, without the ID
	encoded   Encoded
	timed     columnar.Keys // the timedRow of each row of a batch
	sel, kept []int32
	keys      statekey.Builder
	changed   []statestore.Changed
	gone      []statestore.Slot
	key       []byte
	out       Changes
}

// timedRow is a row as it is stored:
//
//	number of bounds: 1 byte | the row's value for each: 8 bytes, ordered | its columns, as a key
type timedRow []byte

func (r timedRow) value(bound int) int64 {
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(r[1+bound*timeBytes:]))
}

func (r timedRow) columns() []byte { return r[1+int(r[0])*timeBytes:] }

// statusRow is a row with its status. The zero value is no row.
type statusRow struct {
	timedRow
	status uint64
}

func statusRowAt(t *statestore.Table, s statestore.Slot) statusRow {
	return statusRow{t.Blob(s, 0), t.Words()[s+statusWord]}
}

func (r statusRow) shown() bool { return r.status&shownBit != 0 }

func (r statusRow) entry(bound int) indexEntry {
	if s := side(r.status>>(bound*sideBits)) % (1 << sideBits); s != passedForGood {
		return indexEntry{s, r.value(bound)}
	}
	return indexEntry{}
}

func newClockFilter(p *clockPlan) *clockFilter {
	f := &clockFilter{clockPlan: p, columns: verb.AllColumns(p.output), out: NewChanges(p.output)}
	f.condition, f.evaluator = p.others.New(), verb.NewEvaluator(p.values())
	f.store.earlyRetractions = map[string]int{}
	if p.numbered {
		f.columns = f.columns[:len(f.columns)-1]
	}
	return f
}

func (f *clockFilter) Open(ctx *operators.Context) error {
	if f.view = ctx.State; f.view == nil {
		return errors.New("filter: opened without state")
	}
	family, err := f.view.Paged(clockIndexSpace, statestore.Layout{})
	for i, b := range f.bounds {
		f.indexes = append(f.indexes, newClockIndex(b, family, i))
	}
	return cmp.Or(err, f.store.open(f.view, clockRowLayout))
}

func (f *clockFilter) Process(_ int, b *columnar.Batch, out operators.Output) error {
	b, err := f.evaluate(b, out)
	if b == nil {
		return err
	}
	if !f.numbered {
		f.changes.Add(b, b.Keys, &f.timed)
		return f.store.traces.Add(ThisEpoch, b, b.Keys, nil)
	}
	// Drop the rows that can never be shown again, as most rows of a backlog are. If such a row is a retraction and its
	// insert is still stored, the clock removes the stored row.
	rows := slices.DeleteFunc(b.Sel, func(i int32) bool { return f.withStatus(f.timed.Key(i)).timedRow == nil })
	return f.store.applyAll(b, rows, &f.timed)
}

// evaluate returns the rows that can meet the condition at some time, or nil. It encodes them in f.timed.
func (f *clockFilter) evaluate(b *columnar.Batch, out operators.Output) (*columnar.Batch, error) {
	sel, failed, err := f.condition.Filter(b, f.sel)
	for i := range failed.Len() {
		out.RowError(b, failed.List[i].Row, failed.List[i].Err)
	}
	f.sel = sel
	if len(sel) == 0 {
		return nil, err
	}
	values, sel, err := f.evaluator.Run(b.Select(sel), out)
	f.kept = slices.DeleteFunc(append(f.kept[:0], sel...), func(i int32) bool {
		return slices.ContainsFunc(values, func(a arrow.Array) bool { return a.IsNull(int(i)) })
	})
	if len(f.kept) == 0 {
		return nil, err
	}
	b = b.Select(f.kept)
	f.encoded.Of(b, f.columns)
	t := &f.timed
	t.Data, t.Off = t.Data[:0], slices.Grow(t.Off[:0], b.Rows+1)[:b.Rows+1]
	for _, i := range f.kept {
		t.Off[i], t.Data = int32(len(t.Data)), append(t.Data, byte(len(values)))
		for _, a := range values {
			t.Data = appendValue(t.Data, columnar.Int64s(a)[i])
		}
		t.Data = append(t.Data, f.encoded.Key(i)...)
		t.Off[i+1] = int32(len(t.Data))
	}
	return b, nil
}

// withStatus returns a row with its present status, or no row if it can never be shown again.
func (f *clockFilter) withStatus(r timedRow) statusRow {
	status := uint64(shownBit)
	for i, x := range f.indexes {
		s := x.sideOf(r.value(i))
		if s == passedForGood && !x.Enters {
			return statusRow{}
		}
		if x.Enters == (s == notPassed) {
			status &^= shownBit
		}
		status |= uint64(s) << (i * sideBits)
	}
	return statusRow{r, status}
}

// SetClock implements operator.ClockReader.
func (f *clockFilter) SetClock(now int64) (err error) {
	f.now = now
	for _, x := range f.indexes {
		if x.cutoffs, err = x.cutoffsAt(now); err != nil {
			return err
		}
	}
	return nil
}

// HoldTable is called with true while the input is behind the clock. No row then enters the result, and the clock
// removes none. If the input is a table, that applies only if time can make rows enter: otherwise a row that passes now
// also passed when it was written.
func (f *clockFilter) HoldTable(held bool) {
	f.held = held && (f.ofStream || slices.ContainsFunc(f.indexes, func(x *clockIndex) bool { return x.Enters }))
}

// heldBackStatus returns the status of a row that would be shown, as if it had failed the first bound.
func (f *clockFilter) heldBackStatus(status uint64) uint64 {
	failed := passed
	if f.indexes[0].Enters {
		failed = notPassed
	}
	return status&^(shownBit|(1<<sideBits-1)) | uint64(failed)
}

// NextChange implements operator.ClockReader.
func (f *clockFilter) NextChange() int64 {
	after := func(ms int) int64 { return f.now + int64(ms)*time.Millisecond.Microseconds() }
	return after(sort.Search(forecastMs, func(ms int) bool {
		return slices.ContainsFunc(f.indexes, func(x *clockIndex) bool {
			c, err := x.cutoffsAt(after(ms + 1))
			return err != nil || x.mayCross(c) || c[notPassed] < x.cutoffs[notPassed]
		})
	}))
}

// FlushEpoch implements operators.EpochFlusher. If the cutoffs have crossed many rows, it takes several epochs.
func (f *clockFilter) FlushEpoch(out operators.Output) error {
	defer f.store.traces.Drop(ThisEpoch)
	clear(f.store.earlyRetractions) // their rows have left
	if err := f.storeChanges(); err != nil {
		return err
	}
	unfinished := f.touchCrossed()
	if unfinished != nil && !errors.Is(unfinished, operators.ErrUnfinished) {
		return unfinished
	}
	if err := f.emitChanged(out); err != nil {
		return err
	}
	return cmp.Or(f.removeGone(), unfinished)
}

// storeChanges applies the epoch's changes of a table with a key.
func (f *clockFilter) storeChanges() error {
	defer f.changes.Reset()
	rows := f.store.rows.At(0)
	f.keys.Reset()
	f.sel = slices.DeleteFunc(f.changes.AppendChanged(f.sel[:0]), func(k int32) bool {
		old, now := f.changes.Rows(k)
		leaves := now == nil || f.withStatus(now).timedRow == nil
		if leaves && old != nil {
			f.keys.Add(f.changes.Keys.Partition[k], f.changes.Keys.Key(k), nil)
		}
		return leaves
	})
	if err := RemoveKeys(rows, &f.keys); err != nil {
		return err
	}
	f.keys.Reset()
	for _, k := range f.sel {
		f.keys.Add(f.changes.Keys.Partition[k], f.changes.Keys.Key(k), nil)
	}
	slots, err := f.keys.Upsert(rows)
	for j := 0; j < len(slots) && err == nil; j++ {
		_, now := f.changes.Rows(f.sel[j])
		err = rows.SetBlob(slots[j], 0, now)
	}
	return err
}

// touchCrossed marks each row whose value a cutoff has crossed as changed, so that emitChanged recomputes its status.
// It can return operators.ErrUnfinished.
func (f *clockFilter) touchCrossed() error {
	if f.held {
		return nil
	}
	rows := f.store.rows.At(0)
	touchedBytes := 0
	touch := func(page *statestore.Table, entries []statestore.Slot) error {
		f.keys.Reset()
		for _, s := range entries {
			f.key = page.Key(f.key[:0], s)
			f.keys.Add(page.Partition(s), f.key[timeBytes:], nil)
		}
		keys, all, slots := f.keys.Args()
		if err := rows.Fetch(keys, all, slots); err != nil {
			return err
		}
		for _, s := range slots {
			if s == 0 { // this epoch has retracted the row
				continue
			}
			if err := rows.Modify(s); err != nil {
				return err
			}
			rows.Words()[s+statusWord] = 0 // a row that is written as it was does not count as changed
			touchedBytes += touchBytes + len(rows.Blob(s, 0))
		}
		if f.view.OutputFull(touchedBytes) {
			return operators.ErrUnfinished
		}
		return nil
	}
	for _, x := range f.indexes {
		if err := x.eachCrossed(touch); err != nil {
			return err
		}
	}
	return nil
}

// emitChanged recomputes the status of the rows that the epoch has changed, and brings the indexes and the output up to
// date. It lists in f.gone the rows that can never be shown again.
func (f *clockFilter) emitChanged(out operators.Output) error {
	rows := f.store.rows.At(0)
	before, changed := rows.Changed(f.changed[:0])
	f.changed, f.gone = changed, f.gone[:0]
	for _, c := range changed {
		var was, is statusRow
		if c.WasLive {
			was = statusRowAt(before, c.Was)
		}
		if c.IsLive {
			is = f.withStatus(rows.Blob(c.Is, 0))
			if f.held && is.shown() && !was.shown() {
				is.status = f.heldBackStatus(is.status)
			}
			rows.Words()[c.Is+statusWord] = is.status
		}
		if c.IsLive && is.timedRow == nil {
			f.gone = append(f.gone, c.Is)
		}
		f.key, f.out.Trace = rows.Key(f.key[:0], c.Is), f.store.traces.Of(ThisEpoch, rows, c.Is)
		for i, x := range f.indexes {
			x.move(rows.Partition(c.Is), f.key, was.entry(i), is.entry(i))
		}
		if was.shown() == is.shown() && bytes.Equal(was.timedRow, is.timedRow) {
			continue
		}
		if err := cmp.Or(f.out.Reserve(2, out), f.emit(was, true), f.emit(is, false)); err != nil {
			return err
		}
	}
	for _, x := range f.indexes {
		if err := x.write(); err != nil {
			return err
		}
	}
	return f.out.Flush(out)
}

// emit appends a row to the output if it is shown; f.key is its key.
func (f *clockFilter) emit(r statusRow, retract bool) error {
	if !r.shown() {
		return nil
	}
	f.out.Begin(retract)
	f.out.Bytes += len(r.timedRow)
	if err := columnar.DecodeKey(r.columns(), f.out.Cols[:len(f.columns)]); err != nil || !f.numbered {
		return err
	}
	return columnar.DecodeKey(f.key, f.out.Cols[len(f.columns):])
}

// removeGone removes the rows in f.gone. Equal rows leave together, so it also removes the entry for the top of their
// stack; see rowIDTable.
func (f *clockFilter) removeGone() error {
	rows := f.store.rows.At(0)
	if tops := f.store.tops.Lookup(0); tops != nil {
		f.keys.Reset()
		for _, s := range f.gone {
			f.keys.Add(rows.Partition(s), rows.Blob(s, 0), nil)
		}
		if err := RemoveKeys(tops, &f.keys); err != nil {
			return err
		}
	}
	return removeAll(rows, f.gone)
}
