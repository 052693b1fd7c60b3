package txn

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// Core is the state machine of one __transaction_state partition.
//
// If a coordinator wrote the markers first and recorded the outcome afterwards, a crash
// between two markers would leave half a transaction with an unknown outcome. So the
// decision is its own record, written first, and replay resumes from it:
//
//  1. Exactly one record, PrepareCommit or PrepareAbort, decides a transaction. The
//     markers and the client's response wait until it is committed.
//  2. A decision is final. This core or its successor resends markers until every
//     partition has one or is deleted.
//  3. CompleteCommit or CompleteAbort follows the last marker. The next transaction cannot
//     start before that.
//  4. A partition joins a transaction before its data is appended: the response to an add
//     waits until the add is committed.
//  5. When the coordinator itself aborts (a timeout, a new producer with the same ID), the
//     same record bumps the epoch, so the old producer can neither write nor commit. At
//     the last epoch the producer ID rotates instead.
//  6. As in package group, a step applies a change and appends it, replies wait for the
//     commit, and a failed append discards the core. No transition is ever pending.
type Core struct {
	cfg    Config
	epoch  int32 // leader epoch of the partition, which markers carry
	wallMs int64 // Unix time at now = 0

	txns   map[string]*transaction
	timers core.Timers[timerKey]
	token  core.Token // latest append or send
	// appended is the latest append. Duties never wait for a send, which has no Done.
	appended core.Token
	end      int64 // the offset after the latest record, replayed or appended
	ids      idPool
	begun    bool

	// Valid during a Step.
	now time.Duration
	out *core.Duties
}

// timerKey identifies a timer of one transactional ID or of the whole core.
type timerKey struct {
	kind timerKind
	id   string
}

type timerKind uint8

const (
	abortTimer  timerKind = iota // transaction timeout
	markerTimer                  // retry missing markers
	parkTimer                    // the oldest parked request times out
	expiryTimer                  // expire idle IDs
)

// expiryInterval is the time between scans for idle IDs.
const expiryInterval = time.Hour

// NewCore returns an empty core, ready for Replay and then Step. epoch is the partition's
// leader epoch; wall is the wall-clock time at now = 0.
func NewCore(cfg Config, epoch int32, wall time.Time) *Core {
	return &Core{cfg: cfg.WithDefaults(), epoch: epoch, wallMs: wall.UnixMilli(), txns: map[string]*transaction{}}
}

// Step implements core.Core. Inputs are coord.Request (InitProducerId, EndTxn,
// DescribeTransactions, ListTransactions), Add, Abort, MarkersWritten, ProducerIDs,
// core.Tick and core.Done. Duties are core.Append, core.Reply, and core.Send of Markers and
// WantProducerIDs.
func (c *Core) Step(now time.Duration, in core.Input, out *core.Duties) {
	c.now, c.out = now, out
	if !c.begun {
		c.begin()
	}
	switch in := in.(type) {
	case coord.Request:
		c.request(in)
	case Add:
		c.add(in)
	case Abort:
		c.forceAbort(in)
	case MarkersWritten:
		c.markersWritten(in)
	case ProducerIDs:
		c.producerIDs(in)
	case core.Tick, core.Done:
	default:
		panic(fmt.Sprintf("txn core: unknown input %T", in))
	}
	for key, ok := c.timers.Due(now); ok; key, ok = c.timers.Due(now) {
		c.expire(key)
	}
	out.WakeAt = c.timers.Next()
	c.out = nil
}

func (c *Core) request(r coord.Request) {
	switch req := r.Body.(type) {
	case *kmsg.InitProducerIDRequest:
		c.initProducerID(r, req)
	case *kmsg.EndTxnRequest:
		c.endTxn(r, req)
	case *kmsg.DescribeTransactionsRequest:
		c.describe(r, req)
	case *kmsg.ListTransactionsRequest:
		c.list(r, req)
	default:
		panic(fmt.Sprintf("txn core: no handler for %T", r.Body))
	}
}

func (c *Core) expire(key timerKey) {
	if key.kind == expiryTimer {
		c.expireIdle()
		return
	}
	t := c.txns[key.id]
	if t == nil {
		return
	}
	switch key.kind {
	case abortTimer:
		c.timedOut(t)
	case markerTimer:
		c.sendMarkers(t)
	case parkTimer:
		c.expireParked(t)
	}
}

// wall returns the current Unix time in milliseconds, for records.
func (c *Core) wall() int64 { return c.wallMs + c.now.Milliseconds() }

// write appends the transaction's current state.
func (c *Core) write(t *transaction) {
	t.updateMs = c.wall()
	c.appendRecords(coord.KV{Key: recordKey(t.id), Value: recordValue(t)})
	t.token, t.end = c.appended, c.end
}

// stamp returns the Stamp of the transaction's current state.
func (c *Core) stamp(t *transaction) Stamp { return Stamp{c.epoch, t.end} }

func (c *Core) appendRecords(records ...coord.KV) {
	c.token++
	c.appended = c.token
	c.end += int64(len(records))
	b := coord.Batch{TimestampMs: c.wall(), ProducerID: none, ProducerEpoch: none, Records: records}
	c.out.Add(core.Append{Token: c.token, Batch: b.Encode()})
}

// reply responds once t's appends are committed, or immediately if t is nil.
func (c *Core) reply(t *transaction, id uint64, resp any) {
	var after core.Token
	if t != nil {
		after = t.token
	}
	c.out.AddAfter(after, core.Reply{ID: id, Response: resp})
}

// sortedIDs returns all transactional IDs in order.
func (c *Core) sortedIDs() []string {
	return slices.Sorted(maps.Keys(c.txns))
}

// errorCode returns the code of a Kafka error, or 0 for nil.
func errorCode(err error) int16 {
	if err == nil {
		return 0
	}
	return err.(*kerr.Error).Code
}
