package keyed

import (
	"github.com/millrace/millrace/statestore"
)

// Decoding and encoding a key's state for each call makes a failed call easy to discard, but a growing list then costs
// the square of its length. So a large state begins a run: a series of calls between which the Cache keeps states
// decoded.
//
//  1. A run stores its states at its end, and emits nothing before. Until then it can be undone.
//  2. A call that fails may have corrupted a cached state. The run is undone and repeated up to that call, which then
//     is made by itself. Results are undone too, so they agree with the state even if a call now behaves differently.
//  3. A state that cannot be stored is found only at the end. The run is repeated with half of its calls,
//     down to the faulty call.
//  4. A failure shortens the following runs, and each full run doubles the next, so that little work is lost.

const (
	// largeState is the size above which coding a state costs more than the rest of a call.
	largeState = 256
	// maxRunBytes and maxRunCalls bound the memory of the cached states.
	maxRunBytes = 32 << 20
	maxRunCalls = 4096
)

// run is the open run of an operator, if there is one.
type run struct {
	cache Cache // nil if the operator makes no runs
	limit int   // the most calls that the next run makes

	open    bool
	failed  bool                    // the last call has failed
	cached  map[statestore.Slot]int // see Call.Cached
	entries []cachedEntry           // the cached entries, by Call.Cached minus 1
	bytes   int                     // the size of the entries' states before the run
	states  []byte                  // the entries' encoded states after the run, concatenated

	fired int // operator.fired before the run
}

type cachedEntry struct {
	entry
	before [entryWords]uint64
	end    int // where the entry's state ends in run.states
}

// number returns Call.Cached for an entry of the open run, and whether its state is in the cache already.
func (r *run) number(e entry) (cached int, known bool) {
	if cached, known = r.cached[e.slot]; known {
		return cached, true
	}
	r.entries = append(r.entries, cachedEntry{entry: e, before: *e.words})
	r.cached[e.slot] = len(r.entries)
	r.bytes += len(e.state())
	return len(r.entries), false
}

// makeCalls makes the calls of the agenda, and returns how many items it finished before the step was full.
func (o *operator) makeCalls() (done int, err error) {
	for done < len(o.agenda.slots) && !o.stopped && err == nil {
		if o.run.cache != nil && len(o.agenda.entry(done).state()) > largeState && !o.agenda.isRefused(done) {
			done, err = o.callInRun(done)
		} else {
			done, err = o.callNext(done)
		}
		if err == nil && o.results.exceed(resultRows-1) {
			err = o.results.flush(o.handler, o.out)
		}
	}
	return done, err
}

// callInRun is like callNext, but makes as many calls as it can in a run.
func (o *operator) callInRun(from int) (next int, err error) {
	r := &o.run
	for cut := false; r.limit > 1; {
		next, calls, err := o.tryRun(from)
		switch {
		case err != nil:
			return 0, err
		case r.failed:
			r.limit, cut = calls-1, true
		case !r.encode():
			r.limit, cut = calls/2, false
		default:
			if calls == r.limit {
				r.limit = min(2*r.limit, maxRunCalls)
			}
			if err := o.keepRun(); err != nil || !cut || o.stopped || next == len(o.agenda.slots) {
				return next, err
			}
			return o.callNext(next)
		}
		o.undoRun()
	}
	next, err = o.callNext(from)
	if !r.failed {
		r.limit = 2
	}
	return next, err
}

func (o *operator) openRun() error {
	o.run.open, o.run.failed = true, false
	o.run.fired = o.fired
	return o.results.flush(o.handler, o.out)
}

// tryRun opens a run, and makes its calls.
func (o *operator) tryRun(from int) (next, calls int, err error) {
	r := &o.run
	err = o.openRun()
	for next = from; calls < r.limit && next < len(o.agenda.slots); calls++ {
		if err != nil || r.failed || o.stopped || r.bytes > maxRunBytes || o.results.exceed(maxRunCalls) {
			break
		}
		if calls > 0 && o.expiresNext(next) { // expiry deletes the stored state, which undoRun could not restore
			break
		}
		next, err = o.callNext(next)
	}
	return next, calls, err
}

// encode fills r.states, and reports whether every cached state can be encoded within MaxStateBytes.
func (r *run) encode() bool {
	r.states = r.states[:0]
	for i := range r.entries {
		state, err := r.cache.Encode(i + 1)
		if err != nil || len(state) > MaxStateBytes {
			return false
		}
		r.states = append(r.states, state...)
		r.entries[i].end = len(r.states)
	}
	return true
}

// keepRun stores the encoded states of the open run, and closes the run.
func (o *operator) keepRun() error {
	r, start := &o.run, 0
	defer r.close(false)
	for _, e := range r.entries {
		if err := e.setState(r.states[start:e.end], o.formats.present); err != nil {
			return err
		}
		start = e.end
	}
	return nil
}

// undoRun restores the timers and times of the run's entries, drops the run's results, and closes the run.
func (o *operator) undoRun() {
	r := &o.run
	for _, e := range r.entries {
		copy(e.words[:stateWord], e.before[:])
	}
	o.results.drop(o.handler)
	o.fired, o.stopped = r.fired, false
	r.close(true)
}

func (r *run) close(undone bool) {
	r.cache.Evict(undone)
	r.open = false
	r.bytes = 0
	clear(r.cached)
	clear(r.entries)
	r.entries = r.entries[:0]
	if cap(r.states) > MaxStateBytes {
		r.states = nil
	}
}
