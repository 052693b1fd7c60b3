package dataflow

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/query"
	"github.com/millrace/millrace/engine/internal/stopwatch"
)

// A task answers queries of its state, called reads here, only while that state equals the last commit: right after a commit,
// and later while its inbox is empty and the open epoch has not changed anything.
const (
	// readSlice is how long an idle task answers reads before it checks its inbox again: two milliseconds.
	readSlice = 2 * time.Millisecond
	// readShare limits the time for reads after a commit to a quarter of the last epoch's duration, or to readSlice if that is
	// longer.
	readShare = 4
	// slowRead is how far reads may overrun their time: 50 milliseconds. After a longer overrun, the task answers no reads for
	// as long again. A single key can take any time, and the pipeline must still get half of the task's time.
	slowRead = 50 * time.Millisecond
)

// taskReads is what a task needs to answer reads.
type taskReads struct {
	queue        *query.Queue // nil if the task answers no reads
	tookRows     bool         // the open epoch has had rows; an operator can keep their effect outside state until the barrier
	began        time.Time    // when the open epoch began
	backoffUntil time.Time    // the task answers no reads before this time; see slowRead
}

// Readers gives each task a queue of reads, and returns them. Call it before Run.
func (ex *Execution) Readers() map[*dsl.Node]query.Stage {
	stages := map[*dsl.Node]query.Stage{}
	for n, st := range ex.build.stages {
		var stage query.Stage
		_, _, stage.Owner = ex.build.env.State.Of(n)
		for _, t := range st.tasks {
			t.reads = taskReads{queue: query.NewQueue(t.inbox.Interrupt), began: time.Now()}
			stage.Queues = append(stage.Queues, t.reads.queue)
		}
		stages[n] = stage
	}
	return stages
}

// nextMessage waits for the next message of a sender, and answers reads meanwhile if it can. aligned is set if the message
// completes the barriers of all senders.
func (t *task) nextMessage() (sender int, m exchange.Message, aligned bool, err error) {
	r := &t.reads
	committed := r.queue != nil && !r.tookRows && !t.state.Changed()
	if committed {
		r.queue.SetIdle(true)
		defer r.queue.SetIdle(false)
	}
	for {
		t.chain.stopwatch.Set(stopwatch.Idle)
		sender, m, aligned, err = t.inbox.Take()
		t.chain.stopwatch.Set(stopwatch.Busy)
		if m.Kind != exchange.InterruptKind {
			r.tookRows = r.tookRows || m.Kind == exchange.RowsKind
			return sender, m, aligned, err
		}
		if committed {
			t.answerReads(readSlice)
		} else {
			t.hasOutput.raise() // the read waits for the commit
		}
	}
}

// answerAfterCommit answers the reads that have waited for the epoch.
func (t *task) answerAfterCommit() {
	if r := &t.reads; r.queue != nil {
		t.answerReads(max(readSlice, time.Since(r.began)/readShare))
		r.tookRows, r.began = false, time.Now()
	}
}

func (t *task) answerReads(budget time.Duration) {
	r, start := &t.reads, time.Now()
	if start.Before(r.backoffUntil) {
		return
	}
	if r.queue.Answer(t.op, budget) {
		t.inbox.Interrupt()
	}
	if over := time.Since(start) - budget; over > slowRead {
		r.backoffUntil = time.Now().Add(over)
		time.AfterFunc(over, t.inbox.Interrupt)
	}
}
