package table

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/statestore"
)

// changeIndex orders the pending changes of a Versioned table by key and by time, in memory.
type changeIndex struct {
	by      map[string]*history
	spare   []*history
	queue   changeQueue
	charged int64 // bytes charged to the memory budget
}

// history holds one key's pending changes.
type history struct {
	rowbuffer.SortedList[change]
	lastRead change // the change with the highest offset; its slot is 0 if that change is not known
}

// maxSpareHistories limits the empty histories kept for reuse.
const maxSpareHistories = 1024

// The bytes of memory that a changeIndex uses for each change and each key, including the slack of its slices and its
// map.
const (
	indexedChangeBytes = 80
	indexedKeyBytes    = 112
)

// add adds a change to its key's history and to the queue.
func (x *changeIndex) add(c change, key []byte) {
	h := x.by[string(key)]
	if h == nil {
		h = x.newHistory()
		x.by[string(key)] = h
	}
	if h.Len() == 0 || h.lastRead.slot != 0 && c.offset > h.lastRead.offset {
		h.lastRead = c
	}
	h.Add(c)
	x.queue.push(c)
}

func (x *changeIndex) newHistory() (h *history) {
	if x.by == nil {
		x.by = map[string]*history{}
	}
	if n := len(x.spare); n > 0 {
		h, x.spare = x.spare[n-1], x.spare[:n-1]
		return h
	}
	return &history{}
}

// oldest returns the oldest change, if it takes effect before t.
func (x *changeIndex) oldest(t int64) (change, bool) {
	if len(x.queue) == 0 || x.queue[0].time >= t {
		return change{}, false
	}
	return x.queue[0], true
}

// removeOldest removes the oldest change, which applies to the given key.
func (x *changeIndex) removeOldest(key []byte) {
	c, h := x.queue.pop(), x.by[string(key)]
	h.DropFirst(change.compare)
	if h.lastRead == c {
		h.lastRead.slot = 0
	}
	if h.Len() > 0 {
		return
	}
	delete(x.by, string(key))
	if len(x.spare) < maxSpareHistories {
		x.spare = append(x.spare, h)
	}
}

// validAt returns the slot of a key's last change up to time t, or 0.
func (x *changeIndex) validAt(key []byte, t int64) statestore.Slot {
	h := x.by[string(key)]
	if h == nil {
		return 0
	}
	list := h.Items(change.compare)
	valid, _ := slices.BinarySearchFunc(list, t, func(c change, t int64) int {
		if c.time <= t {
			return -1
		}
		return 1
	})
	if valid == 0 {
		return 0
	}
	return list[valid-1].slot
}

// lastRead returns the slot of a key's change with the highest offset, or 0.
func (x *changeIndex) lastRead(key []byte) statestore.Slot {
	h := x.by[string(key)]
	if h == nil {
		return 0
	}
	if h.lastRead.slot == 0 {
		h.lastRead = slices.MaxFunc(h.Items(change.compare), func(a, b change) int { return cmp.Compare(a.offset, b.offset) })
	}
	return h.lastRead.slot
}

// account charges the change in the index's size to the budget.
func (x *changeIndex) account(v *statestore.View) error {
	before := x.charged
	x.charged = int64(len(x.queue))*indexedChangeBytes + int64(len(x.by))*indexedKeyBytes
	return v.Charge(x.charged - before)
}

// clear removes all changes and frees the memory.
func (x *changeIndex) clear(v *statestore.View) {
	_ = v.Charge(-x.charged) // a negative charge cannot fail
	*x = changeIndex{}
}

// changeQueue is a min-heap of changes.
type changeQueue []change

func (q *changeQueue) push(c change) {
	*q = append(*q, c)
	h := *q
	for i := len(h) - 1; i > 0; {
		up := (i - 1) / 2
		if h[i].compare(h[up]) >= 0 {
			return
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
}

func (q *changeQueue) pop() change {
	h := *q
	first, last := h[0], len(h)-1
	h[0] = h[last]
	h = h[:last]
	*q = h
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].compare(h[least]) < 0 {
				least = child
			}
		}
		if least == i {
			return first
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}
