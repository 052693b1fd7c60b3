package rowbuffer

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// moveBytes is about the size of the rows that an Index moves from memory to its keyed panes in one epoch.
const moveBytes = 2 << 20

// checkPressure begins to spill if memory is short.
func (x *Index) checkPressure() {
	if !x.spilling && x.state.view.Pressed() {
		x.spilling, x.fitted = true, x.bytes()
	}
}

// addKeyed is Add while the Index spills.
func (x *Index) addKeyed(b *columnar.Batch, rows []int32, fn func(p *Pane, from int) error) error {
	if len(rows) == 0 {
		return nil
	}
	for _, i := range rows {
		if err := inRange(b.EventTime[i]); err != nil {
			return err
		}
	}
	p := x.piece
	p.reset()
	if err := p.add(b, rows, x.state.origins); err != nil {
		return err
	}
	x.arrived += p.bytes()
	if x.outer {
		p.clearResolved()
	}
	if err := fn(p, 0); err != nil {
		return err
	}
	return x.storeKeyed(p, appendRange(rows[:0], 0, p.Len()))
}

// storeKeyed copies rows of a pane to the keyed panes. It overwrites rows.
func (x *Index) storeKeyed(p *Pane, rows []int32) error {
	if x.outer {
		x.chosen = p.unresolved(append(x.chosen[:0], rows...))
		if err := x.waiting.add(p.Block, x.chosen); err != nil {
			return err
		}
	}
	return x.keyed.add(p.Block, slices.DeleteFunc(rows, func(i int32) bool { return p.hasNull(x.state.key, int(i)) }))
}

// FindSpilled calls fn with the partners that a pane of the other input, from the given row on, has among
// the rows that Near does not return. Row i of q matches row owners[i] of that pane. Both are valid only
// during the call.
func (x *Index) FindSpilled(of *Pane, from int, r Reach, fn func(q *Pane, owners []int32) error) error {
	if len(x.keyed.panes) == 0 {
		return nil
	}
	x.chosen = appendRange(x.chosen[:0], from, of.Len())
	return x.keyed.find(of.Block, x.chosen, r, fn)
}

// spill ends an epoch. It moves saved rows out of memory, the latest first, since the earliest may expire
// meanwhile. Spilling stops once the rows would take half the memory that has proved too much.
func (x *Index) spill() error {
	quota := moveBytes
	x.checkPressure()
	if x.spilling && x.state.view.EpochFull() {
		quota = min(quota, max(1, x.arrived))
	}
	for x.arrived = 0; x.spilling && len(x.panes) > 0 && quota > 0; {
		last := len(x.panes) - 1
		p := x.panes[last]
		if len(p.batches) > 0 {
			moved, err := x.moveBatch(p)
			if err != nil {
				return err
			}
			quota -= moved
		}
		if len(p.batches) == 0 {
			x.drop(p)
			x.panes = slices.Delete(x.panes, last, last+1)
		}
	}
	x.spilling = x.spilling && (len(x.panes) > 0 || x.keyed.bytes() > x.fitted/2)
	return nil
}

// moveBatch moves the rows of a pane's last batch to the keyed panes, and returns their size. They
// stay in memory, where lookups skip them, until the whole pane has moved.
func (x *Index) moveBatch(p *Pane) (size int, err error) {
	last := len(p.batches) - 1
	batch := p.batches[last]
	if p.moved == nil {
		p.moved = make([]bool, p.Len())
	}
	x.rows = x.rows[:0]
	for i := batch.from; i < batch.to; i++ {
		if p.Keys.Partition[i] == batch.partition {
			x.rows, p.moved[i] = append(x.rows, i), true
		}
	}
	size = len(x.rows) * (p.size / p.Len())
	if err := x.state.remove(p.start, p.batches[last:]); err != nil {
		return 0, err
	}
	p.batches = p.batches[:last]
	return size, x.storeKeyed(p, x.rows)
}
