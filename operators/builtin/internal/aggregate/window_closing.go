package aggregate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// windowCloser visits the keys of a final window, in as many epochs as that needs. A window is half-closed while only
// some of its keys have been visited.
//
// To close a window is to walk over one or more tables in key order, and then to drop them. Each walk is a phase.
// Deleting each key on the way would record the progress too, but cost a write per key, and later windows may need the
// keys. So a walk that fills the epoch stores a bookmark and returns operators.ErrUnfinished. The next call closes the
// same window, and its walks skip the visited keys.
//
//  1. Each state partition has its own bookmark, because a restart can bring together partitions whose
//     tasks stopped at different keys, or in different windows.
//  2. Exactly the keys before a partition's bookmark have been visited.
//  3. A window that has bookmarks takes no rows.
type windowCloser struct {
	view       *statestore.View
	bookmarks  map[int64][]bookmark // by label and state partition; only of half-closed windows
	progressed bool                 // the current step has made progress, so it can yield

	sorter statestore.Sorter
	cursor statestore.Cursor
	todo   []statestore.Slot
	key    []byte
}

// bookmark records how far the closing of a window has come. Its zero value is the beginning. It is stored in
// closingSpace under the window's label, as one byte for the phase followed by the key.
type bookmark struct {
	phase uint8
	key   []byte
}

func (b bookmark) before(other bookmark) bool {
	return b.phase < other.phase || b.phase == other.phase && bytes.Compare(b.key, other.key) < 0
}

// closingSpace is the state namespace of bookmarks. No window has it as its label.
const closingSpace = columnar.MinTime

// visitor handles some rows of a table. It may overwrite slots.
type visitor func(t *statestore.Table, slots []statestore.Slot) error

// pager passes to visit the rows whose keys are at or after from, in key order and in pages that are not empty.
type pager func(from []byte, visit visitor) error

// open loads the bookmarks of the half-closed windows.
func (c *windowCloser) open(v *statestore.View) error {
	c.view, c.bookmarks = v, map[int64][]bookmark{}
	for _, p := range v.Partitions() {
		var malformed error
		err := v.Scan(p, closingSpace, nil, nil, func(key, value []byte) bool {
			if len(key) != 8 || len(value) == 0 {
				malformed = fmt.Errorf("aggregate: the bookmark %x of a window is malformed", key)
				return false
			}
			c.bookmarksOf(int64(binary.BigEndian.Uint64(key)))[p] = bookmark{value[0], bytes.Clone(value[1:])}
			return true
		})
		if err = cmp.Or(err, malformed); err != nil {
			return err
		}
	}
	return nil
}

// bookmarksOf returns a window's bookmarks, creating them if needed.
func (c *windowCloser) bookmarksOf(label int64) []bookmark {
	if c.bookmarks[label] == nil {
		c.bookmarks[label] = make([]bookmark, slices.Max(c.view.Partitions())+1)
	}
	return c.bookmarks[label]
}

// shouldYield reports whether the remaining work should wait for the next epoch. Every step makes some progress first.
func (c *windowCloser) shouldYield() bool { return c.progressed && c.view.EpochFull() }

// walk visits, in key order, the rows of t that a phase of a window has not visited yet. t may be nil.
func (c *windowCloser) walk(label int64, phase uint8, t *statestore.Table, visit visitor) error {
	if t == nil {
		return nil
	}
	if t.Partial() || c.bookmarks[label] != nil {
		return c.walkPages(label, phase, c.pagesOf(t), visit)
	}
	for slots := c.sorter.Sort(t); len(slots) > 0; {
		n := min(len(slots), verb.ResultBatch)
		if err := visit(t, slots[:n]); err != nil {
			return err
		}
		if slots = slots[n:]; len(slots) > 0 && c.view.EpochFull() {
			return c.pause(label, bookmark{phase, t.Key(nil, slots[0])})
		}
	}
	return nil
}

// walkAnyOrder is like walk for a phase that emits nothing. It does not sort a table that one epoch can
// handle at once.
func (c *windowCloser) walkAnyOrder(label int64, phase uint8, t *statestore.Table, visit visitor) error {
	const atOnce = 1 << 17 // rows; with their undo records, well within an epoch's overdraft
	if t == nil || t.Partial() || t.Len() > atOnce || c.bookmarks[label] != nil {
		return c.walk(label, phase, t, visit)
	}
	c.todo = t.Slots(c.todo[:0])
	return visit(t, c.todo)
}

// pagesOf returns a pager over copies of a table's rows. It uses a cursor, which does not sort the rows again at every
// step.
func (c *windowCloser) pagesOf(t *statestore.Table) pager {
	return func(from []byte, visit visitor) error {
		for c.cursor.Open(t, statestore.Span{Partition: statestore.AllPartitions, From: from}); c.cursor.Next(); {
			if err := visit(c.cursor.Page, c.cursor.Slots); err != nil {
				return err
			}
		}
		return c.cursor.Err()
	}
}

// walkPages is like walk for rows that need not be in one table.
func (c *windowCloser) walkPages(label int64, phase uint8, pages pager, visit visitor) error {
	start := c.earliest(label)
	if start.phase > phase {
		return nil
	} else if start.phase < phase {
		start.key = nil
	}
	return pages(start.key, func(t *statestore.Table, slots []statestore.Slot) error {
		c.todo = append(c.todo[:0], slots...)
		if c.bookmarks[label] != nil {
			c.todo = slices.DeleteFunc(c.todo, func(s statestore.Slot) bool { return c.visited(label, phase, t, s) })
		}
		if len(c.todo) > 0 {
			if err := visit(t, c.todo); err != nil {
				return err
			}
		}
		if !c.view.EpochFull() {
			return nil
		}
		return c.pause(label, bookmark{phase, statestore.After(t.Key(nil, slots[len(slots)-1]))})
	})
}

// earliest returns the lowest bookmark of a window among the task's state partitions.
func (c *windowCloser) earliest(label int64) (first bookmark) {
	if marks := c.bookmarks[label]; marks != nil {
		for i, p := range c.view.Partitions() {
			if i == 0 || marks[p].before(first) {
				first = marks[p]
			}
		}
	}
	return first
}

// visited reports whether a row is before its partition's bookmark in a half-closed window.
func (c *windowCloser) visited(label int64, phase uint8, t *statestore.Table, s statestore.Slot) bool {
	c.key = t.Key(c.key[:0], s)
	return bookmark{phase, c.key}.before(c.bookmarks[label][t.Partition(s)])
}

// pause stores a bookmark in the partitions that are not beyond it, and returns operators.ErrUnfinished.
func (c *windowCloser) pause(label int64, at bookmark) error {
	marks, value := c.bookmarksOf(label), append([]byte{at.phase}, at.key...)
	for _, p := range c.view.Partitions() {
		if at.before(marks[p]) {
			continue
		}
		marks[p] = at
		if err := c.view.Put(p, closingSpace, bookmarkKey(label), value); err != nil {
			return err
		}
	}
	return operators.ErrUnfinished
}

// finish deletes the bookmarks of a window that is closed.
func (c *windowCloser) finish(label int64) error {
	c.progressed = true
	if c.bookmarks[label] == nil {
		return nil
	}
	delete(c.bookmarks, label)
	for _, p := range c.view.Partitions() {
		if err := c.view.Delete(p, closingSpace, bookmarkKey(label)); err != nil {
			return err
		}
	}
	return nil
}

// latest returns the highest label of a half-closed window.
func (c *windowCloser) latest() (label int64, found bool) {
	label = columnar.MinTime
	for l := range c.bookmarks {
		label = max(label, l)
	}
	return label, len(c.bookmarks) > 0
}

func bookmarkKey(label int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(label)) }
