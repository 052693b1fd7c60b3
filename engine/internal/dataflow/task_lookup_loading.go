package dataflow

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/operator"
)

// A lookup (see operators.Plan.Lookup) must not see its table before that has been computed from
// what its sources held when the execution began. So:
//
//  1. A split is loaded once it has read that much. Its barriers report that from then on.
//  2. A task reports that it is loaded when all its senders have, and it has no steps left. In a bounded pipeline, an operator
//     that emits by watermark is loaded only in the end-of-input flush, which brings its last results.
//  3. A lookup keeps stream rows in state, and gets no watermark, until the senders of its table are loaded.
//  4. To keep those rows few, the stream's sources pause meanwhile. They continue if the table needs that: if they feed an
//     awaited table too, or the table waits for the end-of-input flush.
//
// If the table can change, rows also wait afterwards; see task_lookup_held_rows.go.

// loadProgress tracks which senders of a task are loaded.
type loadProgress struct {
	unloaded      map[int]bool         // the senders that are not loaded; true if the sender feeds the table of a lookup
	tableSenders  int                  // how many unloaded senders feed that table
	untilEndFlush bool                 // see rule 2
	awaiting      bool                 // the operator is a lookup, and TableLoaded was not called yet
	ready         bool                 // the operator is a lookup whose table is loaded
	lookup        *lookup              // nil for other operators
	loader        operator.TableLoader // the operator of a lookup
}

// lookup is what the tasks of a lookup share with the splits that wait for it.
type lookup struct {
	pause  // held until the table is loaded, and while a task's rows have waited long
	loaded sync.Once
}

// prepareLoading sets up the tasks of an operator, before their senders are registered.
func (b *Builder) prepareLoading(n *dsl.Node, st *stage) {
	if n.Op.Lookup {
		st.lookup = &lookup{}
		st.lookup.hold()
	}
	for _, t := range st.tasks {
		t.load = loadProgress{unloaded: map[int]bool{}, untilEndFlush: b.env.Plan.Graph.Bounded() && plan.EmitsByWatermark(n), awaiting: n.Op.Lookup, lookup: st.lookup}
	}
}

// expect registers a sender that is not loaded yet.
func (l *loadProgress) expect(sender int, table bool) {
	l.unloaded[sender] = table
	if table {
		l.tableSenders++
	}
}

// loadedIn reports whether the senders allow the task to report that it is loaded in an epoch; see rule 2.
func (l *loadProgress) loadedIn(e *Epoch) bool {
	return len(l.unloaded) == 0 && (!l.untilEndFlush || e.EndFlush)
}

// senderLoaded handles a barrier of a loaded sender.
func (t *task) senderLoaded(sender int) {
	if t.load.unloaded[sender] {
		t.load.tableSenders--
	}
	delete(t.load.unloaded, sender)
	t.checkLoaded()
}

// checkLoaded ends a lookup's wait if its table is loaded.
func (t *task) checkLoaded() {
	if l := t.load.lookup; l != nil && t.load.tableSenders == 0 {
		l.loaded.Do(l.release)
		t.load.ready = true
	}
}

// KeepWaiting makes a lookup store the rows of its stream, and join none. It is called before Run.
func (ex *Execution) KeepWaiting(n *dsl.Node) {
	st := ex.build.stages[n]
	st.lookup.loaded.Do(st.lookup.release) // so that no source pauses for it
	for _, t := range st.tasks {
		t.load.tableSenders++
	}
}

// awaitTables blocks while a lookup pauses the split. It returns false if ctx ends first.
func (s *splitTask) awaitTables(ctx context.Context) bool {
	for _, l := range s.awaits {
		over := l.held()
		if over == nil {
			continue
		}
		if s.chain.loaded { // its silence is not its producer's
			s.endIdleness()
			defer s.skipPause(time.Now())
		}
		s.chain.stopwatch.Set(stopwatch.Idle)
		if !s.drained.Swap(true) { // the epoch must not wait for its rows
			s.wakeup.Notify()
		}
		select {
		case <-over:
			s.drained.Store(false)
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// markLoaded records that the split is loaded, which is a reason to end the epoch.
func (s *splitTask) markLoaded() {
	if !s.chain.loaded {
		s.chain.loaded = true
		s.requestBarrier()
	}
}
