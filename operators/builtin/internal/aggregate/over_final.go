package aggregate

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// roundBytes is the size of the rows at which a round of finalOver ends. A list is at most that large, plus one row.
const roundBytes = 4 << 20

var roundKey = []byte("round")

// finalOver replaces over under operators.Plan.Final. No row is then retracted, so a row needs no key of its own. The
// rows are collected in rounds, and state has one list for each partition and round:
//
//	by | the round, uint32   ->   each row's values after their length, uint32
//
// A partition is still one range of keys, and lists are evicted like any state. The first word of a list counts the
// bytes that the open round has yet to copy into it.
type finalOver struct {
	*over
	round uint32

	// The rows of the open round.
	lists []statestore.Slot // by row
	data  []byte            // in the format of a list
}

// final is the operators.Plan.Final of over.
func (p *overPlan) final(plan *operators.Plan, wanted []string) {
	plan.New = func() (operators.Operator, error) {
		o := newOver(p)
		o.silent = true
		if o.skipsIDs = p.numbered && !slices.Contains(wanted, table.RowID); o.skipsIDs {
			o.out.Omit(len(p.output.Columns) - 1)
		}
		return &finalOver{over: o}, nil
	}
}

func (f *finalOver) Open(ctx *operators.Context) error {
	if err := f.over.Open(ctx); err != nil {
		return err
	}
	round, err := f.view.Get(f.view.Partitions()[0], 0, roundKey)
	if round != nil {
		f.round = binary.BigEndian.Uint32(round)
	}
	return err
}

func (f *finalOver) Process(_ int, b *columnar.Batch, out operators.Output) error {
	_, sel, err := f.accepted(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	f.values.Of(b.Select(sel), f.columns)
	for len(sel) > 0 {
		f.keys.Reset()
		f.key = binary.BigEndian.AppendUint32(f.key[:0], f.round)
		n := 0
		for ; n < len(sel) && len(f.data) < roundBytes; n++ {
			values := f.values.Key(sel[n])
			if cap(f.data)-len(f.data) < 4+len(values) {
				f.data = slices.Grow(f.data, len(f.data)) // append would add only a quarter
			}
			f.data = append(binary.BigEndian.AppendUint32(f.data, uint32(len(values))), values...)
			f.keys.Add(b.Keys.Partition[sel[n]], b.Keys.Key(sel[n]), f.key)
		}
		slots, err := f.keys.Upsert(f.rows.At(0))
		if err != nil {
			return err
		}
		words := f.rows.At(0).Words()
		for j, s := range slots {
			words[s] += uint64(4 + len(f.values.Key(sel[j])))
		}
		f.lists, sel = append(f.lists, slots...), sel[n:]
		if len(f.data) < roundBytes {
			return nil
		}
		if err := f.FlushEpoch(out); err != nil {
			return err
		}
	}
	return nil
}

// FlushEpoch ends the round.
func (f *finalOver) FlushEpoch(operators.Output) error {
	if len(f.lists) == 0 {
		return nil
	}
	t, rest := f.rows.At(0), f.data
	for _, s := range f.lists {
		left, list := int(t.Words()[s]), t.Blob(s, 0)
		var err error
		if list == nil {
			list, err = t.GrowBlob(s, 0, left)
		} else {
			list, err = t.MutBlob(s, 0)
		}
		if err != nil {
			return err
		}
		size := copy(list[len(list)-left:], rest[:4+binary.BigEndian.Uint32(rest)])
		t.Words()[s], rest = uint64(left-size), rest[size:]
	}
	f.round++
	f.lists, f.data = f.lists[:0], f.data[:0]
	return f.view.Put(f.view.Partitions()[0], 0, roundKey, binary.BigEndian.AppendUint32(f.key[:0], f.round))
}

// ScanTable implements operators.TableScanner, as operators.Plan.Final asks.
func (f *finalOver) ScanTable(out operators.Output) error {
	f.lists, f.data = nil, nil
	return f.computeAll(f.loadList, out)
}

// loadList copies the rows of a list to the last partition in f.loaded, and charges their memory.
func (f *finalOver) loadList(_ []byte, page *statestore.Table, s statestore.Slot) error {
	list := page.Blob(s, 0)
	if err := f.memory.add(len(list)); err != nil {
		return explainMemory(err)
	}
	for len(list) > 0 {
		end := 4 + binary.BigEndian.Uint32(list)
		f.loaded.addValues(list[4:end])
		list = list[end:]
	}
	return nil
}

// addValues appends a row that has no key in state to the last partition.
func (r *overRows) addValues(values []byte) {
	var suffix [overKeySuffix]byte
	key := r.keep(values, suffix[:])
	r.append(overEntry{data: key, keySize: uint32(len(key)), present: true})
	r.unsorted = true
}

// sortByValues puts the entries of addValues in the order in which keys in state would come.
func (r *overRows) sortByValues() {
	for _, p := range r.partitions {
		slices.SortFunc(r.entries[p.from:p.to], func(a, b overEntry) int { return bytes.Compare(a.data, b.data) })
	}
	r.unsorted = false
}
