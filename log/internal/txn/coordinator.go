// Package txn implements the transaction coordinator (KIP-98, KIP-360, KIP-890). For each
// transactional ID it tracks the producer ID and epoch, the transaction's partitions and
// its outcome.
//
// Core is the state machine of one __transaction_state partition. The broker calls
// Coordinator, which hosts the cores of the partitions that this node leads:
//
//	resp, err := c.Handle(ctx, meta, req)  // InitProducerId, EndTxn, ...
//	result, err := c.Add(ctx, add)         // before a transaction's first append to a partition
//
// It does not write data, and it writes markers only through a MarkerWriter. Guard is the
// other half of the protocol, for a partition's leader.
package txn

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// Options configures a Coordinator.
type Options struct {
	// Partitions is the fixed partition count of __transaction_state.
	Partitions int32
	// OffsetsPartitions is the fixed partition count of __consumer_offsets.
	OffsetsPartitions int32
	// Driver runs the cores.
	Driver *core.Driver
	// ProducerIDs reserves n producer IDs, starting at first, for this node.
	ProducerIDs func(ctx context.Context) (first int64, n int64, err error)
	// Claimed, which may be nil, changes when the cluster claims its tier. The last owner may have used the
	// IDs that were reserved before.
	Claimed func() int64
	// Markers writes transaction markers.
	Markers MarkerWriter
	// Topics returns current metadata to check partitions against; nil accepts all.
	Topics func() coord.Topics
	// Config holds timeouts and limits; the zero value uses the defaults.
	Config Config
	Logger *slog.Logger
}

// Coordinator serves the transactional IDs whose partitions of __transaction_state
// this node leads. It is safe for concurrent use.
type Coordinator struct {
	opts   Options
	host   *coord.Host
	ids    *allocator
	writer *writer

	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// NewCoordinator returns a Coordinator that leads nothing yet.
func NewCoordinator(o Options) *Coordinator {
	o.Config, o.Logger = o.Config.WithDefaults(), cmp.Or(o.Logger, slog.Default())
	c := &Coordinator{opts: o, ids: newAllocator(o.ProducerIDs, o.Claimed)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.writer = newWriter(c.ctx, o.Markers, &c.wg, o.Logger)
	c.host = coord.NewHost(coord.HostOptions{
		Topic: topicname.TransactionState, Driver: o.Driver, Logger: o.Logger,
		New: func(_, epoch int32, wall time.Time) coord.Replayable {
			return NewCore(o.Config, epoch, wall)
		},
		Send: c.send,
	})
	return c
}

// Config returns the configuration with defaults applied.
func (c *Coordinator) Config() Config { return c.opts.Config }

// Elected makes this node the partition's coordinator in the given leader epoch. It
// replays the partition in the background, then completes prepared transactions. Meanwhile
// requests wait up to a second, then fail with COORDINATOR_LOAD_IN_PROGRESS.
func (c *Coordinator) Elected(partition int32, epoch int32, log coord.Log) {
	c.host.Elected(partition, epoch, log)
}

// Resigned unloads a partition. Nothing is appended to its log after Resigned returns.
func (c *Coordinator) Resigned(partition int32) { c.host.Resigned(partition) }

// Partition returns the __transaction_state partition whose leader coordinates the ID.
func (c *Coordinator) Partition(transactionalID string) int32 {
	return coord.PartitionFor(transactionalID, c.opts.Partitions)
}

// Close stops every core and waits for marker writes to end. It is idempotent.
func (c *Coordinator) Close() {
	c.host.Close() // 1. no new sends
	c.cancel()     // 2. cancel those in flight
	c.wg.Wait()
}

// idsPerCore is how many producer IDs a core gets at a time.
const idsPerCore = 10

// send executes a core's Send. It runs on the driver's goroutine.
func (c *Coordinator) send(_ int32, s core.Send, answer func(core.Input)) {
	switch m := s.Message.(type) {
	case Markers:
		c.writer.put(m, answer)
	case WantProducerIDs:
		c.wg.Go(func() {
			first, n, err := c.ids.take(c.ctx, idsPerCore)
			if err != nil {
				c.opts.Logger.Warn("cannot allocate producer IDs", "error", err)
			}
			answer(ProducerIDs{First: first, N: n, Err: err})
		})
	}
}

// Add adds partitions to a transaction or verifies them, and returns once that is committed.
// An error means that ctx has ended; everything else is an error code in the result.
func (c *Coordinator) Add(ctx context.Context, in Add) (AddResult, error) {
	result, err := c.add(ctx, in)
	if err == nil {
		return result, nil
	}
	var code int16
	err = setErrorCode(err, &code)
	return AddResult{Codes: slices.Repeat([]int16{code}, len(in.Partitions))}, err
}

func (c *Coordinator) add(ctx context.Context, in Add) (AddResult, error) {
	term, err := c.host.Term(ctx, c.Partition(in.TransactionalID))
	if err != nil {
		return AddResult{}, err
	}
	r, err := term.Call(ctx, func(id uint64) core.Input {
		in.ID = id
		return in
	})
	if err != nil {
		return AddResult{}, err
	}
	result := r.(AddResult)
	if in.VerifyOnly && !slices.ContainsFunc(result.Codes, func(code int16) bool { return code != 0 }) {
		return result, nil // a successor's marker outranks this answer in the Guard
	}
	return result, term.Confirm(ctx)
}

// request passes a client's request to a transactional ID's core. A deposed coordinator
// would fence a healthy producer, or take its commit for a retry of the previous one.
func (c *Coordinator) request(ctx context.Context, id string, meta coord.Meta, req kmsg.Request) (kmsg.Response, error) {
	term, err := c.host.Term(ctx, c.Partition(id))
	if err != nil {
		return nil, err
	}
	resp, err := term.Request(ctx, meta, req, nil)
	if err != nil {
		return nil, err
	}
	return resp, term.Confirm(ctx)
}

// Loading returns how many partitions are being replayed and how many this node leads.
func (c *Coordinator) Loading() (loading, led int) { return c.host.Loading() }
