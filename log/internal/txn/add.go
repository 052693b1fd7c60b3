package txn

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Add is the input that adds partitions to a transaction or verifies them. It serves
// AddPartitionsToTxn, AddOffsetsToTxn, Produce v12+ and TxnOffsetCommit v5+. The core
// replies with an AddResult.
type Add struct {
	ID              uint64
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partitions      []TopicPartition
	// Version is the client's transaction version, 1 or 2.
	Version int16
	// VerifyOnly changes nothing. A partition that is not in the transaction is
	// TRANSACTION_ABORTABLE.
	VerifyOnly bool
}

// AddResult answers an Add.
type AddResult struct {
	// Codes has one error code per partition, in order.
	Codes []int16
	// Stamp is for the Guards of the partitions that are in the transaction.
	Stamp Stamp
}

func (c *Core) add(in Add) {
	t := c.txns[in.TransactionalID]
	if err := checkAdd(t, in); err != nil {
		c.replyAdd(t, in, err)
		return
	}
	switch {
	case in.VerifyOnly:
		c.verify(t, in)
	case t.state.prepared():
		c.park(t, parkedRequest{add: &in})
	case len(in.Partitions) == 0, t.state == Ongoing && t.has(in.Partitions):
		c.replyAdd(t, in, nil)
	default:
		c.enlist(t, in)
	}
}

// checkAdd checks the producer's ID and epoch. While a transaction is prepared, it expects
// those of the next transaction. The ID may already have rotated; rejecting it would fence
// a producer whose epochs ran out (KAFKA-18660).
func checkAdd(t *transaction, in Add) error {
	if in.TransactionalID == "" {
		return kerr.InvalidRequest
	}
	if t == nil {
		return kerr.InvalidProducerIDMapping
	}
	pid, epoch := t.pid, t.epoch
	if t.state.prepared() {
		pid, epoch = t.nextProducer()
	}
	switch {
	case in.ProducerID == pid && in.ProducerEpoch == epoch:
		if in.VerifyOnly && t.state.prepared() {
			return kerr.ConcurrentTransactions
		}
		return nil
	case in.ProducerID == pid, in.ProducerID == t.pid:
		return kerr.ProducerFenced
	}
	return kerr.InvalidProducerIDMapping
}

// enlist adds the partitions and begins a transaction if there is none.
func (c *Core) enlist(t *transaction, in Add) {
	if t.state != Ongoing {
		t.state = Ongoing
		t.startMs = c.wall()
		t.partitions = nil
		c.timers.Set(timerKey{abortTimer, t.id}, c.now+time.Duration(t.timeoutMs)*time.Millisecond)
	}
	t.version = in.Version
	t.add(in.Partitions)
	c.write(t)
	c.replyAdd(t, in, nil)
}

func (c *Core) verify(t *transaction, in Add) {
	result := AddResult{make([]int16, len(in.Partitions)), c.stamp(t)}
	for i := range in.Partitions {
		if t.state != Ongoing || !t.has(in.Partitions[i:i+1]) {
			result.Codes[i] = kerr.TransactionAbortable.Code
		}
	}
	c.reply(t, in.ID, result)
}

func (c *Core) replyAdd(t *transaction, in Add, err error) {
	result := AddResult{Codes: slices.Repeat([]int16{errorCode(err)}, len(in.Partitions))}
	if err == nil {
		result.Stamp = c.stamp(t)
	}
	c.reply(t, in.ID, result)
}
