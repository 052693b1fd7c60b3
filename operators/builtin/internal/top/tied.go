package top

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// planTiedTable plans top with ties and without a window. A rank no longer identifies a row, so the
// result has the key of its input. If there is none, the column tie numbers the rows of each rank.
func planTiedTable(in operators.PlanInput, by verb.Key, order *verb.Order, limit int, output *columnar.Schema) (*operators.Plan, error) {
	schema, ofTable := in.Inputs[0], in.Tables[0] != nil
	shape := tiedShape{input: schema, limit: int64(limit), groupKinds: verb.Kinds(by.Columns), ofTable: ofTable, numbered: !ofTable || in.Tables[0].Key == nil}
	key, kept := slices.Clone(by.Names), fmt.Sprintf("the rows of each key up to rank %d, however many tie", limit)
	if ofTable {
		kept = "all rows of the table"
	}
	if shape.numbered {
		if schema.Index(tieColumn) >= 0 {
			e := spec.Errorf(in.Config.Pos, "duplicate", "top adds a column %q, which already exists", tieColumn)
			e.Hint = "rename it first"
			return nil, e
		}
		var err error
		if output, err = columnar.NewSchema(append(slices.Clone(output.Columns), columnar.Column{Name: tieColumn, Type: columnar.Type{Kind: columnar.Int64}})...); err != nil {
			return nil, err
		}
		key = append(key, rankColumn, tieColumn)
	} else {
		for _, name := range in.Tables[0].Key {
			if !slices.Contains(key, name) {
				key, shape.identity = append(key, name), append(shape.identity, schema.Index(name))
			}
		}
	}
	layout := statelayout.Layout{
		Kind: statelayout.Top, Limit: limit, Ties: true, Order: order.Layout,
		Inputs: []statelayout.Input{{Key: by.Layout(), Rows: statelayout.Rows(schema), Table: ofTable, TableKey: key}},
	}
	return &operators.Plan{
		Output: output, Through: verb.AllThrough(schema), Table: &operators.Table{Key: key},
		Class: operators.Convergent, MayFail: verb.AnyMayFail(order.Programs), Key: [][]string{by.Names},
		StateVersion: 1, StateLayout: layout,
		Keeps: kept, Notes: order.Notes, KeepsTraces: true,
		New: func() (operators.Operator, error) {
			return &tiedTable{tiedShape: shape, lister: lister{schema, by, layout, ofTable}, eval: verb.NewEvaluator(order.Programs),
				order: order.Sorter(), results: newTiedResults(shape, output), Uses: operator.Uses{verb.ColumnsOf(schema, order.Programs)}}, nil
		},
	}, nil
}

// tiedShape is a planned top with ties and without a window.
type tiedShape struct {
	input      *columnar.Schema
	limit      int64
	groupKinds []columnar.Kind
	ofTable    bool
	numbered   bool  // the result has the column tie
	identity   []int // otherwise: the columns that tell the rows of a group apart
}

// tiedTable runs top with ties and without a window.
//
// Any number of rows can tie, so a group cannot store its top rows in one value as in topTable. Rows
// with the same sort key form a level, and a group stores only its top levels. Each row has a key of its
// own, so state can be larger than memory:
//
//	groups     group -> the sort key and rank of each top level, as of the last epoch
//	levels     group, sort key -> the number of rows
//	elements   group, sort key, values, length of the sort key -> the number of copies
//
// A stream retracts nothing, so only its top levels are kept.
type tiedTable struct {
	verb.NoHooks
	operator.Strays
	operator.Uses
	tiedShape
	lister
	eval  *verb.Evaluator
	order *verb.Sorter

	groups, levels, elements *statestore.Tables
	traces                   table.Traces
	results                  tiedResults

	values  table.Encoded
	keys    statekey.Builder
	reader  table.PrefixReader
	rows    []int32
	slots   []statestore.Slot
	changed []statestore.Changed
	changes []elementChange
	data    []byte // their keys
	key     []byte
	top     []byte // a group's new blob
}

const levelSpace = 2

// A group's blob ends with its last level if that has reached the limit. The word is then the length of
// that level's sort key, and otherwise 0.
var tiedGroupLayout = statestore.Layout{Words: 2, Blobs: 1}

func (t *tiedTable) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("top: opened without state")
	}
	if t.groups, err = ctx.State.Paged(0, tiedGroupLayout); err != nil {
		return err
	}
	if t.elements, err = ctx.State.Paged(elementSpace, elementLayout); err != nil {
		return err
	}
	if t.levels, err = ctx.State.Paged(levelSpace, elementLayout); err != nil {
		return err
	}
	return t.traces.Open(ctx.State)
}

func (t *tiedTable) Process(_ int, b *columnar.Batch, out operators.Output) error {
	cols, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	order := t.order.Encode(cols, b.Rows, sel)
	if !t.ofTable {
		if sel, err = t.contenders(b, sel, order); err != nil || len(sel) == 0 {
			return err
		}
	}
	t.values.Of(b.Select(sel), t.results.columns)
	t.keys.Reset()
	for _, i := range sel {
		t.key = append(append(t.key[:0], order.Key(i)...), t.values.Key(i)...)
		t.key = binary.BigEndian.AppendUint32(t.key, uint32(len(order.Key(i))))
		t.keys.Add(b.Keys.Partition[i], b.Keys.Key(i), t.key)
	}
	elements := t.elements.At(0)
	slots, err := t.keys.Upsert(elements)
	if err != nil {
		return err
	}
	for j, i := range sel { // a count can be negative within an epoch
		if b.Back != nil && b.Back[i] {
			elements.Words()[slots[j]]--
		} else {
			elements.Words()[slots[j]]++
		}
	}
	return t.traces.Add(table.ThisEpoch, b, b.Keys, sel)
}

// contenders returns the rows of sel that do not rank below the last level of a full group.
func (t *tiedTable) contenders(b *columnar.Batch, sel []int32, order *columnar.Keys) ([]int32, error) {
	groups := t.groups.At(0)
	t.slots, t.rows = slices.Grow(t.slots[:0], len(sel))[:len(sel)], t.rows[:0]
	if err := groups.Fetch((*statestore.Keys)(b.Keys), sel, t.slots); err != nil {
		return nil, err
	}
	for j, i := range sel {
		if s := t.slots[j]; s != 0 && groups.Words()[s] != 0 {
			top := groups.Blob(s, 0)
			if bytes.Compare(order.Key(i), top[len(top)-int(groups.Words()[s]):]) > 0 {
				continue
			}
		}
		t.rows = append(t.rows, i)
	}
	return t.rows, nil
}

// level is a sort key and the rank of its rows. The zero value stands for none.
type level struct {
	order []byte
	rank  int64
}

func (l level) appendTo(top []byte) []byte {
	return append(binary.AppendUvarint(binary.AppendUvarint(top, uint64(l.rank)), uint64(len(l.order))), l.order...)
}

// firstLevel returns the first level in a group's blob, and the rest.
func firstLevel(top []byte) (level, []byte) {
	if len(top) == 0 {
		return level{}, nil
	}
	rank, a := binary.Uvarint(top)
	n, b := binary.Uvarint(top[a:])
	return level{top[a+b:][:n], int64(rank)}, top[a+b:][n:]
}

// eachElement calls fn with the key, values and copies of each element in a level of a group.
func (t *tiedTable) eachElement(partition int32, group, order []byte, fn func(key, values []byte, copies int64) error) error {
	t.key = append(append(t.key[:0], group...), order...)
	return t.reader.Each(t.elements.At(0), partition, t.key, 0, func(key []byte, page *statestore.Table, s statestore.Slot) error {
		_, values := splitElement(key[len(group):])
		return fn(key, values, int64(page.Words()[s]))
	})
}

// ScanTable implements operators.TableScanner.
func (t *tiedTable) ScanTable(out operators.Output) error { return t.scan(table.AllKeys, out) }

// scan emits the rows of the groups whose keys are in a span.
func (t *tiedTable) scan(span statestore.Span, out operators.Output) error {
	t.results.out.Trace = nil
	var group []byte
	err := table.EachPage(t.groups.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			group = page.Key(group[:0], s)
			if err := t.scanGroup(page.Partition(s), group, page.Blob(s, 0), out); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.results.out.Flush(out)
}

func (t *tiedTable) scanGroup(partition int32, group, top []byte, out operators.Output) error {
	for l, rest := firstLevel(top); l.rank > 0; l, rest = firstLevel(rest) {
		r := result{rank: l.rank}
		err := t.eachElement(partition, group, l.order, func(_, values []byte, copies int64) error {
			for r.values = values; copies > 0; copies-- {
				r.tie++
				if err := t.results.emit(out, r); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ForgetGroups implements operator.Forgetter.
func (t *tiedTable) ForgetGroups(pass *operator.ForgetPass) error {
	return table.ForgetGroups(pass, t.groups, t.levels, t.elements)
}
