package aggregate

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// lastEmitted persists the last window emitted, which cannot be derived from shared panes. It is
// stored in every state partition, since any of them may move to another task. The partitions of a task
// can differ after a restart, because tasks that close in steps end an epoch at different windows.
type lastEmitted struct {
	view   *statestore.View
	ns     int64   // state namespace
	stored []int64 // by state partition
	// All partitions have emitted the windows up to lowest, and none has gone beyond highest. MinTime
	// means that there is no such window.
	lowest, highest int64
	saved           int64 // the value of lowest when it was last stored
}

var lastEmittedKey = []byte("closed")

// newLastEmitted returns the record of a task that has emitted nothing.
func newLastEmitted(v *statestore.View, ns int64) *lastEmitted {
	const none = columnar.MinTime
	return &lastEmitted{view: v, ns: ns, stored: slices.Repeat([]int64{none}, int(slices.Max(v.Partitions()))+1), lowest: none, highest: none, saved: none}
}

func openLastEmitted(v *statestore.View, ns int64) (*lastEmitted, error) {
	c := newLastEmitted(v, ns)
	c.lowest = columnar.MaxTime
	for _, p := range v.Partitions() {
		b, err := v.Get(p, ns, lastEmittedKey)
		if err != nil {
			return nil, err
		}
		if len(b) == 8 {
			c.stored[p] = int64(binary.BigEndian.Uint64(b))
		}
		c.lowest, c.highest = min(c.lowest, c.stored[p]), max(c.highest, c.stored[p])
	}
	c.saved = c.lowest
	return c, nil
}

// has reports whether a partition has emitted a window.
func (c *lastEmitted) has(partition int32, label int64) bool {
	return label <= max(c.lowest, c.stored[partition])
}

// lowestKnown is like lowest, but ignores the partitions that have emitted nothing.
func (c *lastEmitted) lowestKnown() int64 {
	if c.lowest != columnar.MinTime {
		return c.lowest
	}
	label := c.highest
	for _, stored := range c.stored {
		if stored != columnar.MinTime {
			label = min(label, stored)
		}
	}
	return label
}

// reach records that all partitions have emitted the windows up to a label.
func (c *lastEmitted) reach(label int64) {
	c.lowest, c.highest = max(c.lowest, label), max(c.highest, label)
}

func (c *lastEmitted) save() error {
	if c.lowest == c.saved {
		return nil
	}
	c.saved = c.lowest
	b := binary.BigEndian.AppendUint64(nil, uint64(c.lowest))
	for _, p := range c.view.Partitions() {
		if c.stored[p] >= c.lowest {
			continue
		}
		c.stored[p] = c.lowest
		if err := c.view.Put(p, c.ns, lastEmittedKey, b); err != nil {
			return err
		}
	}
	return nil
}
