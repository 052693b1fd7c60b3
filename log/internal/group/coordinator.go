package group

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// Options configures a Coordinator.
type Options struct {
	// Partitions is the fixed partition count of __consumer_offsets.
	Partitions int32
	// Driver runs the cores.
	Driver *core.Driver
	// Topics returns the current metadata; nil accepts every topic name and no ID.
	Topics func() coord.Topics
	// Config holds timeouts and limits; the zero value uses the defaults.
	Config Config
	Logger *slog.Logger
}

// Coordinator serves the groups whose partitions of __consumer_offsets this node
// leads. It is safe for concurrent use.
type Coordinator struct {
	opts Options
	host *coord.Host
}

// NewCoordinator returns a Coordinator that leads nothing yet.
func NewCoordinator(o Options) *Coordinator {
	o.Config, o.Logger = o.Config.WithDefaults(), cmp.Or(o.Logger, slog.Default())
	c := &Coordinator{opts: o}
	c.host = coord.NewHost(coord.HostOptions{
		Topic: topicname.ConsumerOffsets, Driver: o.Driver, Logger: o.Logger,
		New: func(_, _ int32, wall time.Time) coord.Replayable {
			groups := NewCore(o.Config, wall, newRand())
			if o.Topics != nil {
				groups.env.updateSettings(o.Topics()) // for the timers of replayed members
			}
			return groups
		},
		Install: c.logNotice,
	})
	return c
}

// Config returns the configuration with defaults applied.
func (c *Coordinator) Config() Config { return c.opts.Config }

// newRand returns an unpredictable source for member IDs.
func newRand() *rand.Rand {
	var seed [32]byte
	_, _ = crand.Read(seed[:]) // never fails
	return rand.New(rand.NewChaCha8(seed))
}

// Elected makes this node the partition's coordinator in the given leader epoch and
// replays the partition in the background. Meanwhile requests wait up to a second, then
// fail with COORDINATOR_LOAD_IN_PROGRESS.
func (c *Coordinator) Elected(partition int32, epoch int32, log coord.Log) {
	c.host.Elected(partition, epoch, log)
}

// Resigned unloads a partition. Nothing is appended to its log after Resigned returns.
func (c *Coordinator) Resigned(partition int32) { c.host.Resigned(partition) }

// Partition returns the __consumer_offsets partition whose leader coordinates the group.
func (c *Coordinator) Partition(group string) int32 {
	return coord.PartitionFor(group, c.opts.Partitions)
}

// Close stops every core. It is idempotent.
func (c *Coordinator) Close() { c.host.Close() }

// CommitInTransaction serves a TxnOffsetCommit that was verified in a leader epoch of the
// group's partition. In any other epoch it answers NOT_COORDINATOR. See Handle for the error.
func (c *Coordinator) CommitInTransaction(ctx context.Context, leaderEpoch int32, meta coord.Meta, req *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	term, err := c.termOf(ctx, c.Partition(req.Group), leaderEpoch)
	if err != nil {
		return failed(req, err)
	}
	return c.serve(ctx, term, meta, req)
}

// WriteMarker ends a transaction in a leader epoch of a partition of __consumer_offsets:
// offsets that it committed become visible or are dropped. It returns when that is
// committed. Every error but coord.ErrMarkerFenced is retriable.
func (c *Coordinator) WriteMarker(ctx context.Context, leaderEpoch int32, m coord.Marker) error {
	term, err := c.termOf(ctx, m.Partition, leaderEpoch)
	if err != nil {
		return err
	}
	r, err := term.Call(ctx, func(id uint64) core.Input { return WriteMarker{ID: id, Marker: m} })
	if err != nil {
		return err
	}
	err, _ = r.(error)
	return err
}

func (c *Coordinator) termOf(ctx context.Context, partition, leaderEpoch int32) (coord.Term, error) {
	term, err := c.host.Term(ctx, partition)
	if err == nil && term.Epoch() != leaderEpoch {
		err = coord.ErrNotLeader
	}
	return term, err
}

// Loading returns how many partitions are being replayed and how many this node leads.
func (c *Coordinator) Loading() (loading, led int) { return c.host.Loading() }
