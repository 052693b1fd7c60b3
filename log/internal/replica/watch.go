package replica

// Watch is a one-shot notification that a partition has new visible records. The zero
// value is ready to start. A started Watch must not be copied.
type Watch struct {
	v      *View
	list   *watchList
	offset int64
	waker  Waker
	// Guarded by v.mu. linked is set while the Watch is in its list.
	prev, next *Watch
	linked     bool
}

// Waker receives a Watch's notification. A partition calls Wake serially and without a
// lock. Wake must not block.
type Waker interface{ Wake() }

type wakeFunc func()

func (f wakeFunc) Wake() { f() }

// Start calls waker once, when the end visible at iso exceeds offset or the View
// ends, possibly before Start returns. A Watch can be restarted after it has fired or
// been stopped.
//
// Ten thousand fetches may wait on one partition, and one fetch on a thousand partitions.
// Start and Stop therefore take constant time and do not allocate, and an advance does
// constant work per watch that it wakes.
func (w *Watch) Start(v *View, offset int64, iso Isolation, waker Waker) {
	w.v = v
	w.list = &v.watches[iso]
	w.offset = offset
	w.waker = waker
	v.mu.Lock()
	if v.closed != nil || v.visible(iso) > offset {
		v.outbox = append(v.outbox, outcome{waker: waker})
	} else {
		w.list.add(w)
	}
	v.drain()
}

// Watch starts a Watch that calls f.
func (v *View) Watch(offset int64, iso Isolation, f func()) *Watch {
	w := &Watch{}
	w.Start(v, offset, iso, wakeFunc(f))
	return w
}

// Stop cancels the Watch and may be called twice. A callback already queued may still run.
func (w *Watch) Stop() {
	if w.v == nil {
		return // it was never started
	}
	w.v.mu.Lock()
	defer w.v.mu.Unlock()
	w.list.remove(w)
}

// watchList holds a partition's watches for one isolation level. It is unordered, because
// nearly all wait at the end and the next advance wakes them.
type watchList struct{ first *Watch }

func (l *watchList) add(w *Watch) {
	w.next, w.linked = l.first, true
	if l.first != nil {
		l.first.prev = w
	}
	l.first = w
}

func (l *watchList) remove(w *Watch) {
	if !w.linked {
		return
	}
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		l.first = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	}
	w.prev = nil
	w.next = nil
	w.linked = false
}

// wake moves the watches below end to the outbox.
func (l *watchList) wake(end int64, outbox []outcome) []outcome {
	for w := l.first; w != nil; {
		next := w.next
		if w.offset < end {
			l.remove(w)
			outbox = append(outbox, outcome{waker: w.waker})
		}
		w = next
	}
	return outbox
}
