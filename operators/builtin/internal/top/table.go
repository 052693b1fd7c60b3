package top

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// planTopTable plans top without a window: a table by key and rank.
func planTopTable(in operators.PlanInput, by verb.Key, order *rowOrder, limit int, output *columnar.Schema) (*operators.Plan, error) {
	return &operators.Plan{
		Output: output, Table: &operators.Table{Key: append(slices.Clone(by.Names), rankColumn)},
		Class: operators.Convergent, MayFail: verb.AnyMayFail(order.programs), Key: [][]string{by.Names},
		StateVersion: 1, StateLayout: fmt.Sprintf("top %d by {%s} of %s order %s", limit, by, in.Inputs[0], strings.Join(order.texts, ", ")),
		Notes: order.notes, KeepsTraces: true,
		New: func() (operators.Operator, error) {
			return newTopTable(output, by.Columns, limit, in.Tables[0] != nil, order), nil
		},
	}, nil
}

// topTable runs top without a window. Each row is an element of its group's multiset: sort key,
// values, sort key length. The top rows are also stored in the group, so the undo log has the
// previous ranking. Streams have no retractions, so for them only the top rows are kept.
type topTable struct {
	verb.NoHooks
	all     aggfunc.Multiset
	group   []byte
	changed []statestore.Changed
	eval    *verb.Evaluator
	order   *rowSorter
	limit   int
	ofTable bool
	columns []int // 0, 1, 2, ...
	kinds   []columnar.Kind

	groups, elements *statestore.Tables // in state spaces 0 and 1

	part   aggfunc.Input
	values table.Encoded
	row    []byte
	ranked []byte
	under  []statestore.Slot

	out    table.Changes
	traces table.Traces
}

// topTableLayout describes a group: its row count, its top rows and, for a stream whose
// ranking is full, the last ranked element, below which rows can be dropped.
var topTableLayout = statestore.Layout{Words: 3, Blobs: 2}

func newTopTable(output *columnar.Schema, by []columnar.Column, limit int, ofTable bool, order *rowOrder) *topTable {
	l := &topTable{eval: verb.NewEvaluator(order.programs), order: order.sorter(), limit: limit, ofTable: ofTable, out: table.NewChanges(output)}
	l.all = aggfunc.NewMultiset(aggfunc.Location{Key: verb.Kinds(by)})
	rank := len(output.Columns) - 1
	l.columns, l.kinds = verb.AllColumns(output)[:rank], verb.Kinds(output.Columns[:rank])
	return l
}

func (l *topTable) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("top: opened without state")
	}
	if err := l.traces.Open(ctx.State); err != nil {
		return err
	}
	if l.groups, err = ctx.State.Tables(0, topTableLayout); err != nil {
		return err
	}
	l.elements, err = ctx.State.Tables(1, statestore.Layout{Words: 1})
	return err
}

// state returns l.part with the current tables.
func (l *topTable) state() *aggfunc.Input {
	l.part.Table, l.part.Elements = l.groups.At(0), append(l.part.Elements[:0], l.elements.At(0))
	return &l.part
}

func (l *topTable) Process(_ int, b *columnar.Batch, out operators.Output) error {
	cols, sel, err := l.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	order := l.order.encode(cols, b.Rows, sel)
	l.values.Of(b.Select(sel), l.columns)
	for _, retract := range []bool{true, false} {
		if err := l.apply(b, sel, order, retract); err != nil {
			return err
		}
	}
	return l.traces.Add(table.ThisEpoch, b, b.Keys, sel)
}

// apply applies either the retractions or the inserts among sel.
func (l *topTable) apply(b *columnar.Batch, sel []int32, order *columnar.Keys, retract bool) error {
	p := l.state()
	p.Retract, p.Rows = retract, p.Rows[:0]
	for _, i := range sel {
		if retract == (b.Back != nil && b.Back[i]) {
			p.Rows = append(p.Rows, i)
		}
	}
	if len(p.Rows) == 0 {
		return nil
	}
	if err := p.Locate(b, p.Rows); err != nil {
		return err
	}
	p.CountRows()
	l.all.Reset()
	for j, i := range p.Rows {
		l.row = append(append(l.row[:0], order.Key(i)...), l.values.Key(i)...)
		l.row = binary.BigEndian.AppendUint32(l.row, uint32(len(order.Key(i))))
		if last := p.Table.Blob(p.Slots[j], 1); last == nil || bytes.Compare(l.row, last) < 0 {
			l.all.Stage(p, j, l.row)
		}
	}
	return l.all.Apply(p)
}

// FlushEpoch ranks the rows of groups that have changed, and emits what is different.
func (l *topTable) FlushEpoch(out operators.Output) error {
	defer l.traces.Drop(table.ThisEpoch)
	g := &l.state().Groups
	if err := l.all.Changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil }); err != nil {
		return err
	}
	for _, group := range l.all.Touched {
		if err := l.rank(g, group); err != nil {
			return err
		}
	}
	was, changed := g.Table.Changed(l.changed[:0])
	l.changed = changed
	for _, c := range changed {
		var before []byte
		if c.WasLive {
			before = was.Blob(c.Was, 0)
		}
		l.out.Trace = l.traces.Of(table.ThisEpoch, g.Table, c.Is)
		if err := l.emit(before, g.Table.Blob(c.Is, 0), out); err != nil {
			return err
		}
	}
	for _, c := range changed {
		if g.Table.Words()[c.Is] == 0 {
			if err := g.Table.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return l.out.Flush(out)
}

// rank stores a group's top rows in its state.
func (l *topTable) rank(g *aggfunc.Groups, group statestore.Slot) error {
	elements, limit := g.Elements[0], l.limit
	l.group = g.Table.Key(l.group[:0], group)
	n := len(l.group)
	if !l.ofTable {
		l.under = elements.Under(g.Table.Partition(group), l.group, l.under[:0])
	} else {
		l.under = elements.LeastUnder(g.Table.Partition(group), l.group, limit, l.under[:0])
	}
	l.ranked = l.ranked[:0]
	for _, e := range l.under {
		if limit == 0 {
			if l.ofTable { // earlier elements had duplicates
				break
			}
			if err := elements.Remove(e); err != nil {
				return err
			}
			continue
		}
		l.group = elements.Key(l.group[:0], e)
		row := l.group[n : len(l.group)-4]
		row = row[binary.BigEndian.Uint32(l.group[len(l.group)-4:]):]
		for rows := elements.Words()[e]; rows > 0 && limit > 0; rows-- {
			l.ranked = append(l.ranked, row...)
			limit--
		}
		if limit == 0 && !l.ofTable {
			if err := g.Table.SetBlob(group, 1, l.group[n:]); err != nil {
				return err
			}
		}
	}
	return g.Table.SetBlob(group, 0, l.ranked)
}

// emit replaces the rows of the ranks at which two lists differ.
func (l *topTable) emit(before, now []byte, out operators.Output) error {
	for rank := int64(1); len(before)+len(now) > 0; rank++ {
		var old, row []byte
		old, before = l.next(before)
		row, now = l.next(now)
		if bytes.Equal(old, row) { // no row is empty
			continue
		}
		if err := l.out.Reserve(2, out); err != nil {
			return err
		}
		for i, values := range [][]byte{old, row} {
			if values == nil {
				continue
			}
			l.out.Begin(i == 0)
			if err := columnar.DecodeKey(values, l.out.Cols[:len(l.columns)]); err != nil {
				return fmt.Errorf("top: a row in state: %w", err)
			}
			l.out.Cols[len(l.columns)].AppendInt64(rank)
		}
	}
	return nil
}

// next returns the first row of a list and the rest; nil if there is none.
func (l *topTable) next(list []byte) (row, rest []byte) {
	if len(list) == 0 {
		return nil, nil
	}
	n := columnar.KeyLen(list, l.kinds)
	return list[:n], list[n:]
}

// ScanTable implements operators.TableScanner.
func (l *topTable) ScanTable(out operators.Output) error {
	groups := l.state().Table
	l.out.Trace = nil
	for _, s := range groups.Slots(nil) {
		if err := l.emit(nil, groups.Blob(s, 0), out); err != nil {
			return err
		}
	}
	return l.out.Flush(out)
}
