package table

import (
	"slices"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// deletesSpan is the event-time interval covered by one table of tombstones.
const deletesSpan = int64(3600_000_000)

// tombstones lists the deleted keys of a Latest, so that it can forget them once no older row can arrive.
type tombstones struct {
	view  *statestore.View
	lists *statestore.Tables // by the end of an event-time interval

	// A long list expires over several epochs, and loses its keys as it goes. expiring is the end of that list's
	// interval, and from is the key at which to continue. from is only a shortcut past the removed keys.
	expiring int64
	from     []byte

	cursor statestore.Cursor
	keys   statekey.Builder
	key    []byte
	slots  []statestore.Slot
}

func (d *tombstones) open(v *statestore.View) (err error) {
	d.view = v
	d.lists, err = v.Paged(deletesSpace, statestore.Layout{})
	return err
}

// add lists the keys of the given rows of b, which must be deletes.
func (d *tombstones) add(b *columnar.Batch, rows []int32) error {
	for len(rows) > 0 {
		n, interval := 1, calendar.FloorDiv(b.EventTime[rows[0]], deletesSpan)
		for n < len(rows) && calendar.FloorDiv(b.EventTime[rows[n]], deletesSpan) == interval {
			n++
		}
		end := (interval + 1) * deletesSpan
		if end == d.expiring {
			d.from = nil
		}
		d.slots = slices.Grow(d.slots[:0], n)[:n]
		if err := d.lists.At(end).Upsert((*statestore.Keys)(b.Keys), rows[:n], d.slots); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// expire removes from rows the tombstones of the intervals that have ended by t. It can return
// operators.ErrUnfinished.
func (d *tombstones) expire(rows *statestore.Tables, t int64) error {
	for begun := false; ; begun = true {
		end, found := d.lists.First()
		if !found || end > t {
			return nil
		}
		if begun && d.view.EpochFull() {
			return operators.ErrUnfinished
		}
		var err error
		if list := d.lists.At(end); !list.Partial() && list.Len() <= maxUnpaged {
			d.slots = list.Slots(d.slots[:0])
			err = d.removeListed(rows.At(0), list, d.slots, end)
		} else {
			err = d.removeListedInSteps(rows.At(0), list, end)
		}
		if err != nil {
			return err
		}
		d.lists.Drop(end)
		d.from = nil
	}
}

// maxUnpaged is the length of the longest list that expires in one step. Such a list need not be sorted for a cursor.
const maxUnpaged = 16 * pageRows

func (d *tombstones) removeListedInSteps(rows, list *statestore.Table, end int64) (err error) {
	if end != d.expiring {
		d.expiring, d.from = end, nil
	}
	c := &d.cursor
	for c.Open(list, statestore.Span{Partition: statestore.AllPartitions, From: d.from}); c.Next(); {
		if err := d.removeListed(rows, c.Page, c.Slots, end); err != nil {
			return err
		}
		if d.slots, err = upsertFrom(list, c.Page, c.Slots, d.slots); err != nil {
			return err
		}
		if err := removeAll(list, d.slots); err != nil {
			return err
		}
		if d.view.EpochFull() {
			d.from = slices.Clone(c.Rest())
			return operators.ErrUnfinished
		}
	}
	return c.Err()
}

// removeListed removes from rows the listed keys that still have a tombstone from before end.
func (d *tombstones) removeListed(rows, list *statestore.Table, listed []statestore.Slot, end int64) error {
	d.keys.Reset()
	for _, s := range listed {
		d.key = list.Key(d.key[:0], s)
		d.keys.Add(list.Partition(s), d.key, nil)
	}
	keys, all, slots := d.keys.Args()
	if err := rows.Fetch(keys, all, slots); err != nil {
		return err
	}
	for _, s := range slots {
		if w := rows.Words()[s:]; s != 0 && w[latestKind] == isDeleted && columnar.FromOrderedInt64(w[latestTime]) < end {
			if err := rows.Remove(s); err != nil {
				return err
			}
		}
	}
	return nil
}
