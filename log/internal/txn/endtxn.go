package txn

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// EndTxn, versions 0-5. 2: PRODUCER_FENCED. 5: transaction version 2 (KIP-890), where
// every EndTxn bumps the epoch and returns the next producer ID and epoch.

func (c *Core) endTxn(r coord.Request, req *kmsg.EndTxnRequest) {
	t := c.txns[req.TransactionalID]
	verdict := verdict{err: kerr.InvalidProducerIDMapping}
	switch {
	case req.TransactionalID == "":
		verdict.err = kerr.InvalidRequest
	case t == nil:
	case req.Version >= 5:
		verdict = t.checkEndV2(req)
	default:
		verdict = t.checkEndV1(req)
	}
	switch {
	case verdict.err != nil:
		c.replyError(t, r, verdict.err)
		return
	case verdict.prepare && !c.prepare(t, req.Commit, endVersion(req)),
		verdict.empty && !c.endEmpty(t, req.Commit):
		c.awaitID(r)
		return
	}
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = t.nextProducer()
	c.reply(t, r.ID, resp)
}

func endVersion(req *kmsg.EndTxnRequest) int16 {
	if req.Version >= 5 {
		return 2
	}
	return 1
}

// verdict is the result of validating an EndTxn: fail, prepare, or end an empty
// transaction. The zero value succeeds without a change.
type verdict struct {
	err     error
	prepare bool
	empty   bool
}

func reject(err error) verdict { return verdict{err: err} }

// checkEndV1 validates a version 1 EndTxn. The epoch stays the same across transactions, so a
// retry looks like the end of an empty transaction. Both succeed.
func (t *transaction) checkEndV1(req *kmsg.EndTxnRequest) verdict {
	if req.ProducerID != t.pid {
		return reject(kerr.InvalidProducerIDMapping)
	}
	if req.ProducerEpoch != t.epoch {
		return reject(kerr.ProducerFenced)
	}
	switch t.state {
	case Ongoing:
		return verdict{prepare: true}
	case Empty:
		return verdict{}
	case CompleteCommit, CompleteAbort:
		if req.Commit == (t.state == CompleteCommit) {
			return verdict{}
		}
	case PrepareCommit, PrepareAbort:
		if req.Commit == (t.state == PrepareCommit) {
			return reject(kerr.ConcurrentTransactions)
		}
	}
	return reject(kerr.InvalidTxnState)
}

// checkEndV2 validates a version 2 EndTxn. The current epoch refers to the current
// transaction; the previous epoch marks a retry.
func (t *transaction) checkEndV2(req *kmsg.EndTxnRequest) verdict {
	pid, epoch := t.pid, t.epoch
	if t.state.prepared() {
		pid, epoch = t.nextProducer()
	}
	current := req.ProducerID == pid && req.ProducerEpoch == epoch
	retry := t.isRetry(req)
	switch {
	case current && t.state.prepared():
		// An empty transaction ends before the previous one is complete.
		return reject(kerr.ConcurrentTransactions)
	case current && t.state == Ongoing:
		return verdict{prepare: true}
	case current:
		return verdict{empty: true}
	case retry && t.state.prepared():
		return t.checkRetry(req, reject(kerr.ConcurrentTransactions))
	case retry:
		return t.checkRetry(req, verdict{})
	case req.ProducerID == t.pid || req.ProducerID == t.prevPid && req.ProducerEpoch >= exhaustedEpoch:
		return reject(kerr.ProducerFenced)
	}
	return reject(kerr.InvalidProducerIDMapping)
}

// isRetry reports whether req refers to the last transaction that the client or the
// coordinator ended.
func (t *transaction) isRetry(req *kmsg.EndTxnRequest) bool {
	if t.state == Ongoing || t.state == Empty {
		return false
	}
	rotated := req.ProducerID == t.prevPid && req.ProducerEpoch == exhaustedEpoch && t.epoch == 0
	return rotated || req.ProducerID == t.pid && int32(req.ProducerEpoch)+1 == int32(t.epoch)
}

// checkRetry returns same if the retry asks for the recorded outcome. A commit that finds
// an abort lost to the coordinator (a timeout, a new producer) and gets PRODUCER_FENCED,
// from which a client can recover (KAFKA-20785).
func (t *transaction) checkRetry(req *kmsg.EndTxnRequest, same verdict) verdict {
	committed := t.state == PrepareCommit || t.state == CompleteCommit
	switch {
	case req.Commit == committed:
		return same
	case req.Commit:
		return reject(kerr.ProducerFenced)
	}
	return reject(kerr.InvalidTxnState)
}

// prepare records the outcome of the ongoing transaction and sends the markers. Version 2
// also bumps the epoch. If that needs a producer ID and none is available, prepare changes
// nothing and returns false.
func (c *Core) prepare(t *transaction, commit bool, version int16) bool {
	if !c.bumpEpoch(t, version) {
		return false
	}
	t.state = PrepareAbort
	if commit {
		t.state = PrepareCommit
	}
	t.version, t.attempt = version, 0
	t.unmarked = slices.Clone(t.partitions)
	c.timers.Clear(timerKey{abortTimer, t.id})
	c.write(t)
	c.sendMarkers(t)
	return true
}

// bumpEpoch increments the epoch in version 2. When the epochs are exhausted it reserves the
// next producer ID, exactly once (KAFKA-19367) and for coordinator aborts too
// (KAFKA-20090). An epoch already at the maximum stays, so the transaction can end.
func (c *Core) bumpEpoch(t *transaction, version int16) bool {
	if version < 2 {
		return true
	}
	if t.epoch >= exhaustedEpoch {
		pid, ok := c.takeID()
		if !ok {
			return false
		}
		t.nextPid = pid
	}
	t.lastEpoch = t.epoch
	if t.epoch < math.MaxInt16 {
		t.epoch++
	}
	return true
}

// endEmpty ends a transaction without partitions: it bumps the epoch and writes no markers
// (KAFKA-18401). Its result is that of prepare.
func (c *Core) endEmpty(t *transaction, commit bool) bool {
	if !c.bumpEpoch(t, 2) {
		return false
	}
	t.state = CompleteAbort
	if commit {
		t.state = CompleteCommit
	}
	t.version = 2
	c.rotate(t)
	c.write(t)
	return true
}

// rotate switches to the next producer ID, if one is reserved.
func (c *Core) rotate(t *transaction) {
	if t.nextPid == none {
		return
	}
	t.prevPid = t.pid
	t.pid = t.nextPid
	t.nextPid = none
	// lastEpoch stays at the last epoch that the client has seen.
	t.epoch = 0
}

// timedOut aborts a transaction that exceeded its timeout.
func (c *Core) timedOut(t *transaction) {
	if t.state == Ongoing && !c.prepare(t, false, 2) {
		c.timers.Set(timerKey{abortTimer, t.id}, c.now+time.Second) // no producer ID yet
	}
}

// Abort is the input by which an operator aborts an ongoing transaction. The core replies
// with an error, or with nil once PrepareAbort is committed.
type Abort struct {
	ID              uint64
	TransactionalID string
}

func (c *Core) forceAbort(in Abort) {
	t := c.txns[in.TransactionalID]
	var err error
	switch {
	case t == nil:
		err = kerr.TransactionalIDNotFound
	case t.state != Ongoing:
		err = kerr.InvalidTxnState
	case !c.prepare(t, false, 2):
		err = kerr.CoordinatorLoadInProgress
	}
	c.reply(t, in.ID, err)
}
