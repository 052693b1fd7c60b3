package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// InitProducerId, versions 0-5. 3: the producer sends its ID and epoch, to recover from an
// error without fencing itself (KIP-360). 4: PRODUCER_FENCED.
//
// Requests without a transactional ID need no core; Coordinator serves them directly.

func (c *Core) initProducerID(r coord.Request, req *kmsg.InitProducerIDRequest) {
	t, err := c.initTransaction(req)
	if err != nil {
		c.replyError(t, r, err)
		return
	}
	if t == nil {
		c.awaitID(r)
		return
	}
	switch {
	case t.state.prepared():
		c.park(t, parkedRequest{init: &r})
	case t.state == Ongoing:
		// A new producer instance: abort the old one's transaction, then retry.
		if !c.prepare(t, false, 2) {
			c.awaitID(r)
			return
		}
		c.park(t, parkedRequest{init: &r})
	default:
		c.renew(t, r, req)
	}
}

// initTransaction validates the request and finds or creates its transaction. It returns
// nil, nil if it must wait for a producer ID.
func (c *Core) initTransaction(req *kmsg.InitProducerIDRequest) (*transaction, error) {
	id := text(req.TransactionalID)
	switch {
	case id == "", (req.ProducerID == none) != (req.ProducerEpoch == none):
		return nil, kerr.InvalidRequest
	case req.TransactionTimeoutMillis <= 0, int64(req.TransactionTimeoutMillis) > c.cfg.MaxTimeout.Milliseconds():
		return nil, kerr.InvalidTransactionTimeout
	}
	t := c.txns[id]
	if t == nil {
		pid, ok := c.takeID()
		if !ok {
			return nil, nil
		}
		t = &transaction{id: id, pid: pid, prevPid: none, nextPid: none,
			epoch: none, lastEpoch: none, startMs: -1, version: 1}
		c.txns[id] = t
		return t, nil
	}
	return t, t.checkInit(req)
}

// checkInit fences a producer that sends a stale ID or epoch. Kafka lets any epoch of the
// producer ID abort an ongoing transaction; we allow only the current one.
func (t *transaction) checkInit(req *kmsg.InitProducerIDRequest) error {
	switch {
	case req.ProducerID == none:
		return nil
	case req.ProducerID == t.pid:
		if t.state == Ongoing && req.ProducerEpoch != t.epoch {
			return kerr.ProducerFenced
		}
		return nil
	case req.ProducerID == t.prevPid && req.ProducerEpoch >= exhaustedEpoch:
		return nil // the producer missed the rotation of its ID
	}
	return kerr.ProducerFenced
}

// renew bumps the producer's epoch, or rotates its ID if the epochs are exhausted. A retry
// gets the same response as the original request.
func (c *Core) renew(t *transaction, r coord.Request, req *kmsg.InitProducerIDRequest) {
	hasID := req.ProducerID != none
	current := req.ProducerID == t.pid && req.ProducerEpoch == t.epoch
	fresh := t.epoch == none // the transactional ID was just created
	switch {
	case hasID && !fresh && !current && req.ProducerEpoch == t.lastEpoch:
		// A retry. A new producer in between would have reset lastEpoch.
	case hasID && !fresh && !current:
		c.replyError(t, r, kerr.ProducerFenced)
		return
	case t.epoch >= exhaustedEpoch:
		pid, ok := c.takeID()
		if !ok {
			c.awaitID(r)
			return
		}
		t.prevPid, t.pid = t.pid, pid
		t.lastEpoch, t.epoch = lastIf(hasID, t.epoch), 0
	default:
		t.lastEpoch, t.epoch = lastIf(hasID, t.epoch), t.epoch+1
	}
	t.state, t.timeoutMs = Empty, req.TransactionTimeoutMillis
	t.partitions, t.startMs = nil, -1
	c.write(t)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = t.pid, t.epoch
	c.reply(t, r.ID, resp)
}

func lastIf(hasID bool, epoch int16) int16 {
	if hasID {
		return epoch
	}
	return none
}

// replyError answers InitProducerId or EndTxn with an error.
func (c *Core) replyError(t *transaction, r coord.Request, err error) {
	switch req := r.Body.(type) {
	case *kmsg.InitProducerIDRequest:
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ProducerID, resp.ProducerEpoch = none, none
		resp.ErrorCode = errorCode(err)
		c.reply(t, r.ID, resp)
	case *kmsg.EndTxnRequest:
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ProducerID, resp.ProducerEpoch = none, none
		resp.ErrorCode = errorCode(err)
		c.reply(t, r.ID, resp)
	}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
