package aggregate

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// anyDistance is the reach of a call that can read all rows of a partition.
const anyDistance = -1

// The memory of a placedRow besides its bytes, and of a member of rowOrder.ids.
const placedRowBytes, takenIDBytes = 48, 32

// reach returns the greatest distance, in rows, between a row and the rows that its results depend on.
func (p *overPlan) reach() (rows int) {
	for _, k := range p.compute.calls {
		distance := anyDistance
		switch from, to := p.frame.from, p.frame.to; {
		case isNeighbor(k.function):
			distance = k.position.reach
		case isPositional(k.function) && !positionals[k.function].selects: // a rank
		case from.unit == rowsUnit && to.unit == rowsUnit:
			distance = int(max(from.count, -from.count, to.count, -to.count))
		}
		if distance == anyDistance {
			return anyDistance
		}
		rows = max(rows, distance)
	}
	return rows
}

// Searches implements operator.Searcher.
func (p *overPlan) Searches() bool { return p.reach() != anyDistance }

// overNearby lets over compute only the rows near a change, if all calls have a limited reach. State is in the order of
// the rows' keys, so it cannot tell which rows those are. overNearby therefore remembers the order of each large
// partition that has been computed whole, in memory and while there is room. A partition without a rowOrder is computed
// whole, as is a partition with many changes.
//
//  1. Between epochs a rowOrder has exactly the present rows of its partition, and all their stored results are current.
//  2. A change alters only the results within reach of it, and those depend only on the rows within twice the reach.
type overNearby struct {
	view   *statestore.View
	reach  int
	sorter *verb.Sorter
	orders map[string]*rowOrder // by the partition's key
	wanted []wantedRow
}

// rowOrder is the order of one partition's rows.
type rowOrder struct {
	rows    []placedRow     // one for all copies of a row
	changed []placedRow     // the rows that the open epoch has inserted or retracted
	ids     map[uint64]bool // the IDs that are taken, if the rows are numbered
	charged int
}

// placedRow is a row's sort key, followed by the state key of its first copy.
type placedRow struct {
	data  []byte
	keyAt int
}

func (r placedRow) key() []byte { return r.data[r.keyAt:] }

func (r placedRow) compare(other placedRow) int {
	if order := bytes.Compare(r.data[:r.keyAt], other.data[:other.keyAt]); order != 0 {
		return order
	}
	return bytes.Compare(overValues(r.key()), overValues(other.key()))
}

func placeRow(sortKey, key []byte) placedRow {
	return placedRow{slices.Concat(sortKey, key), len(sortKey)}
}

// wantedRow is a row to load.
type wantedRow struct {
	key      []byte
	distance int // from a change
}

// isWorthwhile reports whether the surroundings of so many changes are a small part of a partition.
func (n *overNearby) isWorthwhile(changes, rows int) bool { return 4*changes*(4*n.reach+1) <= rows }

// noteChanges records the selected rows of b, given the values of `order` and their state keys.
func (n *overNearby) noteChanges(b *columnar.Batch, order []arrow.Array, keys *columnar.Keys) {
	if len(n.orders) == 0 {
		return
	}
	sortKeys := n.sorter.Encode(order, b.Rows, b.Sel)
	for j, i := range b.Sel {
		switch o := n.orders[string(b.Keys.Key(i))]; {
		case o == nil:
		case n.isWorthwhile(len(o.changed)+1, len(o.rows)):
			o.changed = append(o.changed, placeRow(sortKeys.Key(i), keys.Key(int32(j))))
		default:
			n.forget(b.Keys.Key(i))
		}
	}
}

// applyChanges brings an order up to date. It returns the rows within twice the reach of the changes, and the
// retracted rows, in the order of their keys. The result is valid until the next call.
func (n *overNearby) applyChanges(o *rowOrder, rows *statestore.Table, statePartition int32) ([]wantedRow, error) {
	grown := 0
	for _, row := range o.changed {
		s, found, err := rows.FetchKey(statePartition, row.key())
		if err != nil {
			return nil, err
		}
		present := found && int64(rows.Words()[s+overCopies]) > 0
		switch at, listed := slices.BinarySearchFunc(o.rows, row, placedRow.compare); {
		case present && !listed:
			o.rows, grown = slices.Insert(o.rows, at, row), grown+o.bytesOf(row)
		case listed && !present:
			o.rows, grown = slices.Delete(o.rows, at, at+1), grown-o.bytesOf(row)
		}
	}
	n.wanted = n.wanted[:0]
	for _, row := range o.changed {
		n.wanted = append(n.wanted, wantedRow{row.key(), 0})
		at, _ := slices.BinarySearchFunc(o.rows, row, placedRow.compare)
		for i := max(0, at-2*n.reach); i < min(at+2*n.reach+1, len(o.rows)); i++ {
			n.wanted = append(n.wanted, wantedRow{o.rows[i].key(), max(i-at, at-i)})
		}
	}
	slices.SortFunc(n.wanted, func(a, b wantedRow) int { return cmp.Or(bytes.Compare(a.key, b.key), a.distance-b.distance) })
	o.changed, o.charged = nil, o.charged+grown
	return slices.CompactFunc(n.wanted, func(a, b wantedRow) bool { return bytes.Equal(a.key, b.key) }), n.view.Charge(int64(grown))
}

func (o *rowOrder) bytesOf(row placedRow) int {
	if o.ids != nil {
		return len(row.data) + placedRowBytes + takenIDBytes
	}
	return len(row.data) + placedRowBytes
}

// remember keeps the order of a loaded partition whose results have all been emitted, unless it is known. i is the
// partition's index in loaded.
func (n *overNearby) remember(loaded *overRows, sorted *sortedRows, i int) error {
	p, span := loaded.partitions[i], sorted.partitions[i]
	if n.reach == anyDistance {
		return nil
	}
	entries, size := loaded.entries[p.from:p.to], 0
	for _, e := range entries {
		size += len(e.data) + placedRowBytes + takenIDBytes
		if !e.present {
			delete(p.ids, e.id)
		}
	}
	if n.orders[string(p.key)] != nil || !n.isWorthwhile(4, int(span.to-span.from)) || !n.view.HasRoom(2*int64(size)) {
		return nil
	}
	o := &rowOrder{ids: p.ids, rows: make([]placedRow, 0, span.to-span.from)}
	for _, row := range sorted.order[span.from:span.to] {
		if e := &loaded.entries[row.entry]; e.isFirstCopy() {
			o.rows = append(o.rows, placeRow(sorted.keys.Key(row.index), e.key()))
			o.charged += o.bytesOf(o.rows[len(o.rows)-1])
		}
	}
	n.orders[string(p.key)] = o
	return n.view.Charge(int64(o.charged))
}

// forget drops the order of a partition, if it is known.
func (n *overNearby) forget(key []byte) {
	if o := n.orders[string(key)]; o != nil {
		_ = n.view.Charge(int64(-o.charged)) // a negative charge cannot fail
		delete(n.orders, string(key))
	}
}

// forgetWhile drops orders as long as more returns true.
func (n *overNearby) forgetWhile(more func() bool) {
	for key := range n.orders {
		if !more() {
			return
		}
		n.forget([]byte(key))
	}
}

// loadPartition loads the rows of a pending partition: those near its changes if their order is known, and else all.
func (o *over) loadPartition(statePartition int32, key []byte) error {
	rows, order := o.rows.At(0), o.nearby.orders[string(key)]
	o.loaded.begin(statePartition, key)
	if order == nil {
		return o.reader.Each(rows, statePartition, key, 0, o.load)
	}
	o.loaded.partitions[len(o.loaded.partitions)-1].ids = order.ids
	wanted, err := o.nearby.applyChanges(order, rows, statePartition)
	for i := 0; i < len(wanted) && err == nil; i++ {
		from, allCopies := len(o.loaded.entries), wanted[i].key[:len(wanted[i].key)-overCopySize]
		err = o.reader.Each(rows, statePartition, allCopies, 0, o.load)
		for e := from; e < len(o.loaded.entries); e++ {
			o.loaded.entries[e].onlyRead = wanted[i].distance > o.nearby.reach
		}
	}
	return err
}
