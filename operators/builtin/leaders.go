package builtin

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// planLeaders plans top without a window: a table by key and rank.
func planLeaders(in operators.PlanInput, by []columnar.Column, order *rowOrder, most int, output *columnar.Schema) (*operators.Plan, error) {
	schema := in.Inputs[0]
	key, _ := keyColumns(by, schema)
	plan := &operators.Plan{
		Output: output, Table: &operators.Table{Key: append(slices.Clone(key), rankColumn)},
		Class: operators.Convergent, MayFail: anyMayFail(order.programs), Key: [][]string{key},
		StateVersion: 1, StateLayout: fmt.Sprintf("top %d by {%s} of %s order %s", most, keyText(by), schema, strings.Join(order.texts, ", ")),
		New: func() (operators.Operator, error) {
			return newLeaders(output, by, most, in.Tables[0] != nil, order), nil
		},
	}
	for _, p := range order.programs {
		plan.Notes = append(plan.Notes, note("order", p))
	}
	return plan, nil
}

// leaders is a running top without window. Each row is an element of its group, see kept: the
// bytes by which it ranks, its values, and how many bytes the first are. The rows that rank
// are a value of the group's own, so the undo list has those of before. Of a stream, which
// takes nothing back, no others are kept.
type leaders struct {
	noHooks
	all     aggfunc.Multiset
	group   []byte
	changed []statestore.Changed
	eval    *evaluator
	order   *rowSorter
	most    int
	ofTable bool
	columns []int // 0, 1, 2, ...
	kinds   []columnar.Kind

	state  families
	part   aggfunc.Input
	values encoded
	row    []byte
	ranked []byte
	under  []statestore.Slot

	out tableChanges
}

// leadersLayout is of a group: the number of its rows, those that rank, and of a stream the
// last element that does if no more rows than these rank: what is behind it can be dropped.
var leadersLayout = statestore.Layout{Words: 3, Blobs: 2}

func newLeaders(output *columnar.Schema, by []columnar.Column, most int, ofTable bool, order *rowOrder) *leaders {
	l := &leaders{eval: newEvaluator(order.programs), order: order.sorter(), most: most, ofTable: ofTable, out: newTableChanges(output)}
	l.all = aggfunc.NewMultiset(aggfunc.Location{Key: kindsOf(by)})
	for i, c := range output.Columns[:len(output.Columns)-1] {
		l.columns, l.kinds = append(l.columns, i), append(l.kinds, c.Type.Kind)
	}
	return l
}

func (l *leaders) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("top: opened without state")
	}
	return l.state.open(ctx.State, rowSpace, &computation{layout: leadersLayout, elements: 1, keeps: true})
}

func (l *leaders) Process(_ int, b *columnar.Batch, out operators.Output) error {
	cols, sel, err := l.eval.run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	order := l.order.encode(cols, b.Rows, sel)
	l.values.of(b.Select(sel), l.columns)
	for _, back := range []bool{true, false} {
		if err := l.take(b, sel, order, back); err != nil {
			return err
		}
	}
	return nil
}

// take adds the rows that are added, or takes back those that are taken back.
func (l *leaders) take(b *columnar.Batch, sel []int32, order *columnar.Keys, back bool) error {
	p := &l.part
	l.state.at(0, &p.Groups)
	p.Retract, p.Rows = back, p.Rows[:0]
	for _, i := range sel {
		if back == (b.Back != nil && b.Back[i]) {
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
		l.row = append(append(l.row[:0], order.Key(i)...), l.values.keys.Key(i)...)
		l.row = binary.BigEndian.AppendUint32(l.row, uint32(len(order.Key(i))))
		if last := p.Table.Blob(p.Slots[j], 1); last == nil || bytes.Compare(l.row, last) < 0 {
			l.all.Stage(p, j, l.row)
		}
	}
	return l.all.Apply(p)
}

// Settle ranks the rows of groups that have changed, and emits what is different.
func (l *leaders) Settle(out operators.Output) error {
	g := &l.part.Groups
	l.state.at(0, g)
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
	return l.out.flush(out)
}

// rank puts the first rows of a group into its value.
func (l *leaders) rank(g *aggfunc.Groups, group statestore.Slot) error {
	elements, most := g.Elements[0], l.most
	l.group = g.Table.Key(l.group[:0], group)
	n := len(l.group)
	if !l.ofTable {
		l.under = elements.Under(g.Table.Partition(group), l.group, l.under[:0])
	} else {
		l.under = elements.LeastUnder(g.Table.Partition(group), l.group, most, l.under[:0])
	}
	l.ranked = l.ranked[:0]
	for _, e := range l.under {
		if most == 0 {
			if l.ofTable { // those before have several rows each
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
		for rows := elements.Words()[e]; rows > 0 && most > 0; rows-- {
			l.ranked = append(l.ranked, row...)
			most--
		}
		if most == 0 && !l.ofTable {
			if err := g.Table.SetBlob(group, 1, l.group[n:]); err != nil {
				return err
			}
		}
	}
	return g.Table.SetBlob(group, 0, l.ranked)
}

// emit replaces the rows of the ranks at which two lists differ.
func (l *leaders) emit(before, now []byte, out operators.Output) error {
	for rank := int64(1); len(before)+len(now) > 0; rank++ {
		var old, row []byte
		old, before = l.next(before)
		row, now = l.next(now)
		if bytes.Equal(old, row) { // no row is empty
			continue
		}
		if err := l.out.room(2, out); err != nil {
			return err
		}
		for i, values := range [][]byte{old, row} {
			if values == nil {
				continue
			}
			l.out.back = append(l.out.back, i == 0)
			if err := columnar.DecodeKey(values, l.out.cols[:len(l.columns)]); err != nil {
				return fmt.Errorf("top: a row in state: %w", err)
			}
			l.out.cols[len(l.columns)].AppendInt64(rank)
		}
	}
	return nil
}

// next is the first row of a list and the rest; nil if there is none.
func (l *leaders) next(list []byte) (row, rest []byte) {
	if len(list) == 0 {
		return nil, nil
	}
	n := columnar.KeyLen(list, l.kinds)
	return list[:n], list[n:]
}
