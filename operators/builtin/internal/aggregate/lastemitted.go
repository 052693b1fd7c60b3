package aggregate

import (
	"encoding/binary"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// lastEmitted persists the last window emitted, which cannot be derived from shared panes. It is
// stored in every state partition, since any of them may move to another task. All tasks end an epoch
// at the same watermark, so the largest value a task finds is valid for all its partitions.
type lastEmitted struct {
	view  *statestore.View
	ns    int64 // state namespace
	label int64 // MinTime if there is none
	saved int64
}

var lastEmittedKey = []byte("closed")

func (c *lastEmitted) open(v *statestore.View, ns int64) error {
	c.view, c.ns, c.label = v, ns, columnar.MinTime
	for _, p := range v.Partitions() {
		b, err := v.Get(p, ns, lastEmittedKey)
		if err != nil {
			return err
		}
		if len(b) == 8 {
			c.label = max(c.label, int64(binary.BigEndian.Uint64(b)))
		}
	}
	c.saved = c.label
	return nil
}

func (c *lastEmitted) save() error {
	if c.label == c.saved {
		return nil
	}
	c.saved = c.label
	b := binary.BigEndian.AppendUint64(nil, uint64(c.label))
	for _, p := range c.view.Partitions() {
		if err := c.view.Put(p, c.ns, lastEmittedKey, b); err != nil {
			return err
		}
	}
	return nil
}
