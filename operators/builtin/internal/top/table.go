package top

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// planTopTable plans top without a window: a table by key and rank.
func planTopTable(in operators.PlanInput, by verb.Key, order *verb.Order, limit int, output *columnar.Schema) (*operators.Plan, error) {
	version := 1
	if in.Tables[0] == nil {
		version = streamVersion
	}
	layout := statelayout.Layout{
		Kind: statelayout.Top, Limit: limit, Order: order.Layout,
		Inputs: []statelayout.Input{{Key: by.Layout(), Rows: statelayout.Rows(in.Inputs[0])}},
	}
	return &operators.Plan{
		Output: output, Through: verb.AllThrough(in.Inputs[0]), Table: &operators.Table{Key: append(slices.Clone(by.Names), rankColumn)},
		Class: operators.Convergent, MayFail: verb.AnyMayFail(order.Programs), Key: [][]string{by.Names},
		StateVersion: version, OldestState: 1, StateLayout: layout,
		Notes: order.Notes, KeepsTraces: true,
		New: func() (operators.Operator, error) {
			t := newTopTable(output, by.Columns, limit, in.Tables[0] != nil, order)
			t.lister = lister{in.Inputs[0], by, layout, in.Tables[0] != nil}
			t.Uses = operator.Uses{verb.ColumnsOf(in.Inputs[0], order.Programs)}
			return t, nil
		},
	}, nil
}

// topTable runs top without a window. Each group stores its top rows, so the undo log has the
// previous ranking, and the end of an epoch emits the difference.
type topTable struct {
	verb.NoHooks
	topRows
	lister
	operator.Uses
	ranker  ranker
	eval    *verb.Evaluator
	order   *verb.Sorter
	changed []statestore.Changed

	out    table.Changes
	traces table.Traces
}

// topRows is what topTable shares with its ranker.
type topRows struct {
	operator.Strays
	groups   *statestore.Tables // in state space 0
	limit    int
	keyKinds []columnar.Kind
	columns  []int // of a row: 0, 1, 2, ...
	kinds    []columnar.Kind
	values   table.Encoded
}

// ranker keeps the top rows of the groups up to date.
type ranker interface {
	open(v *statestore.View) error
	// add takes the rows sel of b, with their sort keys.
	add(b *columnar.Batch, sel []int32, order *columnar.Keys) error
	// rankPending makes the groups reflect all rows added.
	rankPending() error
}

// A group has one word, which is 0 if it has no rows, and these blobs.
const (
	rankedBlob   = iota // the values of its top rows, in order
	sortKeysBlob        // see streamRanker
)

var topTableLayout = statestore.Layout{Words: 3, Blobs: 2}

func newTopTable(output *columnar.Schema, by []columnar.Column, limit int, ofTable bool, order *verb.Order) *topTable {
	l := &topTable{eval: verb.NewEvaluator(order.Programs), order: order.Sorter(), out: table.NewChanges(output)}
	rank := len(output.Columns) - 1
	l.topRows = topRows{limit: limit, keyKinds: verb.Kinds(by), columns: verb.AllColumns(output)[:rank], kinds: verb.Kinds(output.Columns[:rank])}
	l.ranker = &streamRanker{topRows: &l.topRows}
	if ofTable {
		l.ranker = &tableRanker{topRows: &l.topRows}
	}
	return l
}

func (l *topTable) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("top: opened without state")
	}
	if err := l.traces.Open(ctx.State); err != nil {
		return err
	}
	if l.groups, err = ctx.State.Paged(0, topTableLayout); err != nil {
		return err
	}
	return l.ranker.open(ctx.State)
}

func (l *topTable) Process(_ int, b *columnar.Batch, out operators.Output) error {
	cols, sel, err := l.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	if err := l.ranker.add(b, sel, l.order.Encode(cols, b.Rows, sel)); err != nil {
		return err
	}
	return l.traces.Add(table.ThisEpoch, b, b.Keys, sel)
}

// FlushEpoch ranks the rows of groups that have changed, and emits what is different.
func (l *topTable) FlushEpoch(out operators.Output) error {
	defer l.traces.Drop(table.ThisEpoch)
	if err := l.ranker.rankPending(); err != nil {
		return err
	}
	groups := l.groups.At(0)
	was, changed := groups.Changed(l.changed[:0])
	l.changed = changed
	for _, c := range changed {
		var before []byte
		if c.WasLive {
			before = was.Blob(c.Was, rankedBlob)
		}
		l.out.Trace = l.traces.Of(table.ThisEpoch, groups, c.Is)
		if err := l.emit(before, groups.Blob(c.Is, rankedBlob), out); err != nil {
			return err
		}
	}
	for _, c := range changed {
		if groups.Words()[c.Is] == 0 {
			if err := groups.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return l.out.Flush(out)
}

// emit replaces the rows of the ranks at which two lists differ.
func (l *topTable) emit(before, now []byte, out operators.Output) error {
	for rank := int64(1); len(before)+len(now) > 0; rank++ {
		var old, row []byte
		old, before = firstRow(before, l.kinds)
		row, now = firstRow(now, l.kinds)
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
			l.out.Bytes += len(values)
			if err := columnar.DecodeKey(values, l.out.Cols[:len(l.columns)]); err != nil {
				return fmt.Errorf("top: a row in state: %w", err)
			}
			l.out.Cols[len(l.columns)].AppendInt64(rank)
		}
	}
	return nil
}

// firstRow returns the first row of a list and the rest; nil if there is none.
func firstRow(list []byte, kinds []columnar.Kind) (row, rest []byte) {
	if len(list) == 0 {
		return nil, nil
	}
	n := columnar.KeyLen(list, kinds)
	return list[:n], list[n:]
}

// ScanTable implements operators.TableScanner.
func (l *topTable) ScanTable(out operators.Output) error { return l.scan(table.AllKeys, out) }

// scan emits the rows of the groups whose keys are in a span.
func (l *topTable) scan(span statestore.Span, out operators.Output) error {
	return table.EachPage(l.groups.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		return l.emitRows(page, slots, out)
	})
}

// emitRows emits the rows of the groups in slots of a page.
func (l *topTable) emitRows(page *statestore.Table, slots []statestore.Slot, out operators.Output) error {
	l.out.Trace = nil
	for _, s := range slots {
		if err := l.emit(nil, page.Blob(s, rankedBlob), out); err != nil {
			return err
		}
	}
	return l.out.Flush(out)
}

// ForgetGroups implements operator.Forgetter.
func (l *topTable) ForgetGroups(pass *operator.ForgetPass) error {
	return table.ForgetGroups(pass, l.groups, l.ranker.(*tableRanker).elements)
}
