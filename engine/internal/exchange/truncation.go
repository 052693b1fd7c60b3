package exchange

import (
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/reread"
)

// Truncation asks tasks to empty a table, and lets its sender wait until all tasks have done so.
type Truncation struct {
	At    int64        // the event time at which it takes effect
	Stamp int64        // the time at which it takes effect on the commit clock; see Stamps
	Step  *reread.Step // if set, the tasks replace some rows instead of emptying the table
	left  atomic.Int64
	done  chan struct{}
}

// NewTruncation returns a truncation. Its sender calls Finish once it has sent it to all operators.
func NewTruncation(at int64, step *reread.Step) *Truncation {
	t := &Truncation{At: at, Stamp: at, Step: step, done: make(chan struct{})}
	t.left.Store(1)
	return t
}

// TimeFor returns when the truncation takes effect in an operator.
func (t *Truncation) TimeFor(n *dsl.Node) int64 {
	if n.Op.ByCommit {
		return t.Stamp
	}
	return t.At
}

// Truncate sends t to every task.
func (s *Sender) Truncate(t *Truncation) error {
	if s.outlet != nil {
		t.left.Add(1) // the shard calls Finish once all shards have truncated
	} else {
		t.left.Add(int64(len(s.to.Inboxes)))
	}
	return s.Broadcast(Message{Kind: TruncateKind, Truncation: t})
}

// Finish reports that a task, a shard or the sender has done its part.
func (t *Truncation) Finish() {
	if t.left.Add(-1) == 0 {
		close(t.done)
	}
}

// Done returns a channel that is closed once all expected calls of Finish have been made.
func (t *Truncation) Done() <-chan struct{} { return t.done }
