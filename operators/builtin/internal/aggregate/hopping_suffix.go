package aggregate

import (
	"slices"

	"github.com/millrace/millrace/statestore"
)

// suffix is the merge of consecutive panes, from which the oldest pane can be removed again.
//
// A table for each possible first pane would hold every key once per earlier pane. So there is one
// table. Panes are merged into it from the newest to the oldest, and a stack of savepoints keeps
// the rows as they were before. Removing a pane reverts the top savepoint. A key that occurs in
// one pane has no earlier row, and costs only its slot.
//
// The rows of collect() grow with every pane, so saving them each time would still take quadratic memory. A savepoint
// that is much larger than its panes therefore also covers the next panes. When it is reverted, the panes that remain
// in the window are merged again.
type suffix struct {
	view   *statestore.View // the scratch view that pays for the savepoints
	tables *statestore.Tables
	layout statestore.Layout // of tables; the word before the blobs is the depth of the row's savepoint
	stack  []savepoint       // the oldest panes last
}

// savepoint undoes the merges of some panes.
type savepoint struct {
	panes     []int64           // descending
	paneBytes int               // the size of the panes' rows
	added     []statestore.Slot // rows that did not exist
	changed   []statestore.Slot
	words     []uint64 // of each changed row; a blob's word is its length plus 1, or 0
	blobs     []byte
	charged   int64
}

// savedPerPane limits the size of a savepoint to about this multiple of the size of its panes.
const savedPerPane = 4

// table returns the merged rows.
func (x *suffix) table() *statestore.Table { return x.tables.At(suffixTable) }

// reset removes all panes.
func (x *suffix) reset() {
	x.tables.Drop(suffixTable)
	for i := range x.stack {
		x.release(&x.stack[i])
	}
	x.stack = x.stack[:0]
}

func (x *suffix) release(p *savepoint) {
	_ = x.view.Charge(-p.charged) // only growth can fail
	*p = savepoint{}
}

// save records the rows dst of the table, before the rows src of an older pane are merged into them.
func (x *suffix) save(label int64, pane *statestore.Table, src, dst []statestore.Slot) error {
	if n := len(x.stack); n == 0 || 8*len(x.stack[n-1].words)+len(x.stack[n-1].blobs) <= savedPerPane*x.stack[n-1].paneBytes {
		x.stack = append(x.stack, savepoint{})
	}
	p, t := &x.stack[len(x.stack)-1], x.table()
	p.panes, p.paneBytes = append(p.panes, label), p.paneBytes+8*x.layout.Words*len(src)
	plain, depth := x.layout.Words-x.layout.Blobs, uint64(len(x.stack))
	for j, slot := range dst {
		for i := range x.layout.Blobs {
			p.paneBytes += len(pane.Blob(src[j], i))
		}
		words := t.Words()[slot:][:plain]
		switch words[plain-1] {
		case depth:
		case 0:
			p.added = append(p.added, slot)
		default:
			if p.changed == nil {
				p.changed, p.words = make([]statestore.Slot, 0, len(dst)-j), make([]uint64, 0, (len(dst)-j)*x.layout.Words)
			}
			p.changed, p.words = append(p.changed, slot), append(p.words, words...)
			p.saveBlobs(t, slot, x.layout.Blobs)
		}
		words[plain-1] = depth
	}
	size := int64(4*cap(p.added) + 4*cap(p.changed) + 8*cap(p.words) + cap(p.blobs))
	size, p.charged = size-p.charged, size
	return x.view.Charge(size)
}

func (p *savepoint) saveBlobs(t *statestore.Table, slot statestore.Slot, blobs int) {
	for i := range blobs {
		word := uint64(0)
		if b := t.Blob(slot, i); b != nil {
			word, p.blobs = uint64(len(b))+1, append(p.blobs, b...)
		}
		p.words = append(p.words, word)
	}
}

// dropBefore removes the panes before first. It returns the later panes that shared a savepoint with them and were
// removed too, newest first. The caller merges these panes again.
func (x *suffix) dropBefore(first int64) (again []int64, err error) {
	for len(x.stack) > 0 {
		p := &x.stack[len(x.stack)-1]
		kept := slices.IndexFunc(p.panes, func(label int64) bool { return label < first })
		if kept < 0 {
			break
		}
		if err := x.revert(p); err != nil {
			return nil, err
		}
		again = p.panes[:kept]
		x.release(p)
		x.stack = x.stack[:len(x.stack)-1]
	}
	return again, nil
}

func (x *suffix) revert(p *savepoint) error {
	t, plain := x.table(), x.layout.Words-x.layout.Blobs
	for _, slot := range p.added {
		if err := t.Remove(slot); err != nil {
			return err
		}
	}
	blobs := p.blobs
	for j, slot := range p.changed {
		words := p.words[j*x.layout.Words:][:x.layout.Words]
		copy(t.Words()[slot:], words[:plain])
		for i, word := range words[plain:] {
			var b []byte
			if word > 0 {
				b, blobs = blobs[:word-1], blobs[word-1:]
			}
			if word == 1 {
				b = []byte{} // present, although blobs may be nil
			}
			if err := t.SetBlob(slot, i, b); err != nil {
				return err
			}
		}
	}
	return nil
}
