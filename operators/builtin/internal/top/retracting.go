package top

import (
	"encoding/binary"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// elementSpace is the state space of the elements. Each has one word, its row count.
const elementSpace = 1

var elementLayout = statestore.Layout{Words: 1}

// tableRanker ranks the rows of a table. The next row moves up when one is retracted, so each row
// is an element of its group's multiset: sort key, values, sort key length. A group's word is its
// row count.
type tableRanker struct {
	*topRows
	elements *statestore.Tables
	all      aggfunc.Multiset

	part        aggfunc.Input
	key, ranked []byte
}

func (r *tableRanker) open(v *statestore.View) (err error) {
	r.all = aggfunc.NewMultiset(aggfunc.Location{Key: r.keyKinds})
	r.elements, err = v.Paged(elementSpace, elementLayout)
	return err
}

// state returns r.part with the current tables.
func (r *tableRanker) state() *aggfunc.Input {
	r.part.Table, r.part.Elements = r.groups.At(0), append(r.part.Elements[:0], r.elements.At(0))
	return &r.part
}

func (r *tableRanker) add(b *columnar.Batch, sel []int32, order *columnar.Keys) error {
	r.values.Of(b.Select(sel), r.columns)
	if err := r.apply(b, sel, order, true); err != nil {
		return err
	}
	return r.apply(b, sel, order, false)
}

// apply applies either the retractions or the inserts among sel.
func (r *tableRanker) apply(b *columnar.Batch, sel []int32, order *columnar.Keys, retract bool) error {
	p := r.state()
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
	r.all.Reset()
	for j, i := range p.Rows {
		r.key = append(append(r.key[:0], order.Key(i)...), r.values.Key(i)...)
		r.key = binary.BigEndian.AppendUint32(r.key, uint32(len(order.Key(i))))
		r.all.Stage(p, j, r.key)
	}
	return r.all.Apply(p)
}

// splitElement returns the parts of an element, without its group's key.
func splitElement(element []byte) (order, values []byte) {
	end := len(element) - 4
	n := binary.BigEndian.Uint32(element[end:])
	return element[:n], element[n:end]
}

// rankPending ranks the rows of the groups that have changed.
func (r *tableRanker) rankPending() error {
	g := &r.state().Groups
	if err := r.all.Changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil }); err != nil {
		return err
	}
	r.NoteCount(uint64(g.Least))
	for _, group := range r.all.Touched {
		if err := r.rank(g, group); err != nil {
			return err
		}
	}
	return nil
}

// rank stores a group's top rows in its state.
func (r *tableRanker) rank(g *aggfunc.Groups, group statestore.Slot) error {
	left := r.limit
	r.ranked = r.ranked[:0]
	err := r.all.Each(g, group, r.limit, func(element []byte, rows uint64) bool {
		_, values := splitElement(element)
		for ; rows > 0 && left > 0; rows-- {
			r.ranked = append(r.ranked, values...)
			left--
		}
		return left > 0
	})
	if err != nil {
		return err
	}
	return g.Table.SetBlob(group, rankedBlob, r.ranked)
}
