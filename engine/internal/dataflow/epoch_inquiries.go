package dataflow

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
)

// A lookup must see all that its table's sources had when a stream row was written. A fetch of the table cannot prove that,
// since its response may be older than the row. So the sources are asked for their ends after the row was read. That is an
// inquiry. Inquiries are numbered, so no two clocks are compared.
//
//  1. An inquiry begins at a barrier, once all splits have stopped reading. In one shard it begins only if a stream row needs it:
//     a row needs the inquiry after the last that had begun when it was read.
//  2. Among several shards, inquiry n begins once the shard has heard the input of epoch n, and the rows of that input need it.
//  3. A split has reached an inquiry once it has delivered all rows before the end that was found; see source_table_ends.go.
//     A split that is not asked has reached the inquiry that its own rows need.
//  4. A task passes on the least inquiry that its senders have reached, unless it has rows left to emit. Among several shards
//     the number travels in the barriers, so it takes as many epochs as the rows.
//  5. Once the pipeline stops reading, the tables are read up to one last inquiry, which counts for all rows. So a stopped
//     pipeline has no rows waiting, unless a table was out of reach.

// everyInquiry is above the number of any inquiry.
const everyInquiry = math.MaxInt64

// A barrier between shards carries the inquiry that hop i has reached in the tally whose Node is firstInquiryTally-i.
const firstInquiryTally = -1 << 24

// inquiries is what the splits and the lookups of an execution share.
type inquiries struct {
	// These are set before Run.
	plan    *plan.Plan
	heardIn *atomic.Uint64 // that of the Link; nil in a single shard
	tables  []*askedTable
	holders []*dsl.Node // the lookups whose rows wait; see task_lookup_held_rows.go

	begun atomic.Int64 // the number of the latest
	last  int64        // that of rule 5, or 0; the read loop that begins an epoch's inquiry writes it
}

// epochInquiry tracks the inquiries at one barrier. Its methods accept a nil receiver, for which no row waits.
type epochInquiry struct {
	*inquiries
	epoch   int64
	halted  bool          // the shard stops or is paused, but its tables may be read to their ends
	final   bool          // no shard reads a stream any longer
	reading atomic.Int32  // the read loops that have yet to stop at the barrier
	decided chan struct{} // closed once the barrier's inquiry has begun, or is not needed

	heard map[plan.Hop]int64 // what all shards have sent in the epoch before; nil in a single shard

	mu    sync.Mutex
	needs map[*dsl.Node]int64 // by source, for the rows so far
	sent  map[plan.Hop]int64  // the least inquiry that this shard's chains have reached
}

// newEpochInquiry returns nil unless the pipeline has a lookup that holds rows. The splits have not got the barrier yet.
func (ex *Execution) newEpochInquiry(e *Epoch) *epochInquiry {
	if len(ex.build.inquiries.holders) == 0 {
		return nil
	}
	q := &epochInquiry{inquiries: &ex.build.inquiries, epoch: int64(e.Number), decided: make(chan struct{}), needs: map[*dsl.Node]int64{}, sent: map[plan.Hop]int64{}}
	q.reading.Store(int32(len(ex.loops)))
	unasked := int64(everyInquiry)
	if ex.Link == nil {
		q.halted = ex.readsNoMore.Load() || ex.build.pause.suspended.Load()
		q.final = q.halted
	} else {
		q.halted, unasked = ex.readsNoMore.Load(), q.epoch+1
		q.final = q.halted && ex.Link.input.All&exchange.Draining != 0
	}
	for _, f := range q.plan.Sources {
		q.send(f, unasked)
	}
	return q
}

// reportStop records that the splits of a read loop have stopped at the barrier. The last loop begins the inquiry.
func (l *readLoop) reportStop(q *epochInquiry) {
	if q == nil {
		return
	}
	l.addNeeds(q)
	if q.reading.Add(-1) > 0 {
		return
	}
	defer close(q.decided)
	if q.final && q.last > 0 {
		return
	}
	number := q.begun.Load()
	if q.heardIn != nil {
		number = int64(q.heardIn.Load())
	} else {
		for _, n := range q.holders {
			number = max(number, q.neededBy(n))
		}
	}
	if q.begun.Swap(number) != number {
		for _, t := range q.tables {
			t.wanted.Notify()
		}
	}
	q.last = 0
	if q.final {
		q.last = number
	}
}

func (l *readLoop) addNeeds(q *epochInquiry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range l.splits {
		q.needs[s.node] = max(q.needs[s.node], s.needs)
	}
}

// neededBy returns the inquiry that the rows need which a lookup has got so far. Rows of an earlier execution need the first.
func (q *epochInquiry) neededBy(lookup *dsl.Node) int64 {
	switch {
	case q == nil:
		return 0
	case q.heardIn != nil:
		return q.epoch
	}
	streams, _ := q.plan.LookupSources(lookup)
	q.mu.Lock()
	defer q.mu.Unlock()
	needs := int64(1)
	for _, n := range streams {
		needs = max(needs, q.needs[n])
	}
	return needs
}

// send records the inquiry that a fragment's chain has reached, before that chain passes its barrier on.
func (q *epochInquiry) send(from *plan.Fragment, reached int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, n := range from.Keyed {
		lower(q.sent, plan.Hop{From: from, To: n}, reached)
	}
}

// ofInputs returns the inquiry that all senders of an operator have reached, once it has their barriers.
func (q *epochInquiry) ofInputs(n *dsl.Node) int64 {
	return q.least(n, func(*plan.Fragment) bool { return true })
}

// ofTable is ofInputs for the senders of a lookup's table.
func (q *epochInquiry) ofTable(lookup *dsl.Node) int64 {
	return q.least(lookup, func(from *plan.Fragment) bool {
		_, changes, table := from.InputKinds(lookup)
		return changes || table
	})
}

func (q *epochInquiry) least(n *dsl.Node, counts func(from *plan.Fragment) bool) int64 {
	least := int64(everyInquiry)
	if q == nil {
		return least
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	hops := q.heard
	if hops == nil {
		hops = q.sent
	}
	for hop, reached := range hops {
		if hop.To == n && reached < least && counts(hop.From) {
			least = reached
		}
	}
	return least
}

// passInquiry tells the operators downstream which inquiry the task's output has reached.
func (t *task) passInquiry(q *epochInquiry) {
	switch {
	case q == nil:
	case t.steps.unfinished, t.load.awaiting:
		q.send(t.clock.fragment, 0)
	case t.held != nil:
		q.send(t.clock.fragment, t.held.due.reached)
	default:
		q.send(t.clock.fragment, q.ofInputs(t.node))
	}
}

// tallies returns what the shard has sent, once all tasks have reported.
func (q *epochInquiry) tallies(hops []plan.Hop) (all []exchange.Tally) {
	for i := 0; q != nil && i < len(hops); i++ {
		if reached, sent := q.sent[hops[i]]; sent {
			all = append(all, exchange.Tally{Node: int64(firstInquiryTally - i), Rows: reached})
		}
	}
	return all
}

// hear reads the tallies of all shards, before the tasks get the barrier. A hop that they lack has reached nothing.
func (q *epochInquiry) hear(hops []plan.Hop, tallies []exchange.Tally) {
	if q == nil {
		return
	}
	q.heard = map[plan.Hop]int64{}
	for _, t := range tallies {
		if i := firstInquiryTally - t.Node; i >= 0 && i < int64(len(hops)) {
			lower(q.heard, hops[i], t.Rows)
		}
	}
	for _, hop := range hops {
		if _, heard := q.heard[hop]; !heard {
			q.heard[hop] = 0
		}
	}
}
