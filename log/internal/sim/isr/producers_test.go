package isr

const (
	// producers is how many write to a tiered partition. Producer 0 stands for none, and those
	// above quietProducer use transactions.
	producers = 4
	// quietProducer gets few answers, so it repeats batches that have long been evicted.
	quietProducer = 1
	// batchesKept is how many batches a producer has in flight, and how many a log remembers.
	batchesKept = 2
)

// marker is the outcome with which a record ends a transaction, or 0.
type marker int8

const (
	commit marker = iota + 1
	abort
)

// origin identifies a batch of an idempotent producer.
type origin struct {
	producer      int8
	marker        marker
	producerEpoch int16
	sequence      int32
}

// producerState models an entry of storage's producerTable.
type producerState struct {
	known, inTxn bool
	epoch        int16
	next         int32              // sequence
	kept         int32              // how many offsets are valid
	offsets      [batchesKept]int64 // of the last batches, newest first
	txnFirst     int64
}

type producerTable [producers]producerState

// transaction has records from first on, and its marker at last.
type transaction struct {
	producer    int8
	first, last int64
}

// apply updates the table with records, and returns the transactions that they abort.
func (t *producerTable) apply(records ...record) (aborted []transaction) {
	for _, r := range records {
		switch p := &t[r.producer]; {
		case r.marker != 0:
			if p.inTxn && r.marker == abort {
				aborted = append(aborted, transaction{r.producer, p.txnFirst, r.offset})
			}
			p.inTxn = false
		case r.producer != 0:
			if p.epoch != r.producerEpoch {
				p.kept = 0
			}
			copy(p.offsets[1:], p.offsets[:])
			p.known, p.epoch, p.next, p.kept, p.offsets[0] = true, r.producerEpoch, r.sequence+1, min(p.kept+1, batchesKept), r.offset
			if r.producer > quietProducer && !p.inTxn {
				p.inTxn, p.txnFirst = true, r.offset
			}
		}
	}
	return aborted
}

// expected returns the next sequence in an epoch, or -1 if the epoch has ended.
func (p producerState) expected(epoch int16) int32 {
	switch {
	case epoch < p.epoch:
		return -1
	case epoch > p.epoch:
		return 0
	}
	return p.next
}

// replay returns the state of the producers at an offset, and the transactions aborted below it.
func (l *diskLog) replay(to int64) (producerTable, []transaction) {
	t := l.producers
	aborted := t.apply(l.between(0, to)...)
	return t, aborted
}

// producersBelow derives the state for a copy from that at the log end, as storage does.
func (l *diskLog) producersBelow(offset int64) producerTable {
	t, _ := l.replay(l.end)
	for i := range t {
		p := &t[i]
		for ; p.kept > 0 && p.offsets[0] >= offset; p.kept, p.next = p.kept-1, p.next-1 {
			copy(p.offsets[:], p.offsets[1:])
		}
		p.inTxn = p.inTxn && p.txnFirst < offset
	}
	return t
}

// lastStable returns the last stable offset at a high watermark.
func (l *diskLog) lastStable(high int64) int64 {
	t, _ := l.replay(high)
	for _, p := range t {
		if p.inTxn {
			high = min(high, p.txnFirst)
		}
	}
	return high
}

// client is an idempotent producer. Its sequences below acked are acknowledged.
type client struct {
	epoch int16
	acked int32
}

// reset gives up the batches in flight, as a client does once a partition has lost its state.
func (c *client) reset() { *c = client{epoch: c.epoch + 1} }

// transact ends a random producer's transaction, or sends one of its unacknowledged batches.
func (r *localReplica) transact() {
	h, id := &r.c.oracle.partitions[r.index], int8(1+r.c.Rand.IntN(producers-1))
	c := &h.clients[id]
	if id != quietProducer || r.c.Chance(0.03) {
		c.acked = max(c.acked, h.producers[id].expected(c.epoch))
	}
	t, _ := r.log.replay(r.log.end)
	p, batch := t[id], origin{producer: id, producerEpoch: c.epoch, sequence: c.acked}
	if c.acked > 0 && r.c.Chance(0.3) { // a log takes any sequence from an unknown producer
		batch.sequence += batchesKept - 1
	}
	switch next := p.expected(c.epoch); {
	case p.inTxn && r.c.Chance(0.5):
		r.produce(record{origin: origin{producer: id, marker: commit + marker(r.c.Rand.IntN(2))}}, true)
	case !p.known || batch.sequence == next:
		r.c.values++
		r.produce(record{value: r.c.values, origin: batch}, true)
	case r.current() && (next < c.acked || batch.sequence < next-p.kept):
		r.c.Fail("node %d takes %+v to be out of order: it has %+v", r.b.ID, batch, p)
	}
}
