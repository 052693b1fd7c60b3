package route

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/txn"
)

// ErrUnverified means that the coordinator has not confirmed that a batch belongs to an open
// transaction.
var ErrUnverified = errors.New("the partition is not known to be in the transaction")

// callTimeout bounds a verification, and an attempt to write markers or a share state. All are repeated.
const callTimeout = 5 * time.Second

// Producer is the author of a transactional batch.
type Producer struct {
	TransactionalID string
	ID              int64
	Epoch           int16
	// Version is 2 if writing adds the partition to the transaction (Produce from version 12,
	// TxnOffsetCommit from 5), and 1 if the client must have added it.
	Version int16
}

// Gate is the way of transactional batches and markers into the logs that this node leads,
// __consumer_offsets included. It is safe for concurrent use.
//
// It keeps a txn.Guard for each producer and partition with an open transaction, so that
// only the first batch costs a question to the coordinator.
//
//  1. A guard's lock is held from its decision until the append has its place in the log.
//  2. Guards live in memory and belong to a leader epoch. Markers are addressed to one, and
//     appends fail in any other, so nothing gets past a guard that was lost.
//  3. The receiver of a message first catches up with the sender's metadata. A coordinator
//     and its successors thus know every topic that has data of their transactions, and a
//     leader that has a coordinator's marker no longer asks its predecessor.
//  4. The log itself fences markers by producer epoch and coordinator epoch.
type Gate struct {
	view     *View
	replicas *replica.Manager
	groups   func(ctx context.Context, leaderEpoch int32, m coord.Marker) error
	txns     func(context.Context, txn.Add) (txn.AddResult, error)

	mu     sync.Mutex
	guards map[guardKey]*guard
}

type guardKey struct {
	Leadership
	producerID int64
}

type guard struct {
	key   guardKey
	users int // guarded by Gate.mu

	lock wait.Lock // a cancellable lock on the fields below; only users take it
	txn.Guard
	appended    txn.Stamp // the latest marker in the log
	appendedEnd int64     // the offset after it
}

// NewGate returns a Gate, which needs Start. groups writes the markers of __consumer_offsets.
func NewGate(view *View, replicas *replica.Manager, groups func(context.Context, int32, coord.Marker) error) *Gate {
	return &Gate{view: view, replicas: replicas, groups: groups, guards: map[guardKey]*guard{}}
}

// Start connects the Gate to the node's coordinator, which itself needs the Gate for its
// markers, and begins to serve other nodes.
func (g *Gate) Start(txns func(context.Context, txn.Add) (txn.AddResult, error)) {
	g.txns = txns
	if peers := g.view.opts.Peers; peers != nil {
		peers.Handle(methodVerify, g.serveVerify)
		peers.Handle(methodMarkers, g.serveMarkers)
	}
}

// Admit calls write if the partition is verified to be in the producer's transaction, and
// otherwise returns ErrUnverified. write must append only in l's leader epoch; no marker
// overtakes it.
func (g *Gate) Admit(ctx context.Context, p Producer, l Leadership, write func() error) error {
	gd := g.acquire(l, p.ID)
	defer g.release(gd)
	return gd.locked(ctx, func() error {
		if !gd.Admits(p.TransactionalID, p.Epoch) {
			return ErrUnverified
		}
		return write()
	})
}

// Verify asks the coordinator about the partitions in one request, which in version 2 adds
// them to the transaction. It returns nil or a *kerr.Error for each; a coordinator that does
// not answer is COORDINATOR_NOT_AVAILABLE.
func (g *Gate) Verify(ctx context.Context, p Producer, partitions []Leadership) []error {
	guards := make([]*guard, len(partitions))
	for i, l := range partitions {
		guards[i] = g.acquire(l, p.ID) // to remember a marker that overtakes the answer
	}
	result, err := g.ask(ctx, p, partitions)
	if err != nil {
		result = refuse(kerr.CoordinatorNotAvailable, partitions)
	}
	errs := make([]error, len(partitions))
	for i, gd := range guards {
		if errs[i] = kerr.ErrorForCode(result.Codes[i]); errs[i] == nil {
			_ = gd.locked(ctx, func() error { // if ctx ends, Admit refuses
				gd.Verified(p.TransactionalID, p.Epoch, result.Stamp)
				return nil
			})
		}
		g.release(gd)
	}
	return errs
}

// Sweep forgets the guards of leader epochs that have ended. Call it when the metadata changes.
func (g *Gate) Sweep() {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.guards, func(k guardKey, gd *guard) bool { return gd.users == 0 && g.ledTopic(k.Leadership) == nil })
}

func (g *Gate) ask(ctx context.Context, p Producer, partitions []Leadership) (result txn.AddResult, err error) {
	im := g.view.image()
	node := coordinator(im, topicname.TransactionState, p.TransactionalID)
	if node == g.view.opts.NodeID {
		return g.add(ctx, p, partitions)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request := append(encode(verifyHeader{im.Index(), p.ID, p.Epoch, p.Version}, partitions), p.TransactionalID...)
	response, err := g.view.call(ctx, node, methodVerify, request)
	if err == nil {
		result.Stamp, result.Codes, err = decodeCodes[txn.Stamp](response, len(partitions))
	}
	return result, err
}

func (g *Gate) serveVerify(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	h, partitions, id, err := decode[verifyHeader, Leadership](request)
	if err != nil {
		return nil, err
	}
	if err := g.view.await(ctx, h.MetadataIndex); err != nil {
		return nil, err
	}
	result, err := g.add(ctx, Producer{string(id), h.ProducerID, h.ProducerEpoch, h.Version}, partitions)
	return encode(result.Stamp, result.Codes), err
}

// add passes a verification to this node's coordinator.
func (g *Gate) add(ctx context.Context, p Producer, partitions []Leadership) (txn.AddResult, error) {
	im := g.view.image()
	state := coordinatorPartition(im, topicname.TransactionState, p.TransactionalID)
	if state == nil || state.Leader != g.view.opts.NodeID {
		return refuse(kerr.NotCoordinator, partitions), nil
	}
	add := txn.Add{TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Version: p.Version, VerifyOnly: p.Version < 2}
	for _, l := range partitions {
		t := im.Topic(l.Topic)
		if t == nil { // just deleted; the client's retry leaves it out
			return refuse(kerr.CoordinatorNotAvailable, partitions), nil
		}
		add.Partitions = append(add.Partitions, txn.TopicPartition{Topic: t.Name, Partition: l.Partition})
	}
	result, err := g.txns(ctx, add)
	if result.Stamp != (txn.Stamp{}) && result.Stamp.CoordinatorEpoch < state.LeaderEpoch {
		return refuse(kerr.CoordinatorLoadInProgress, partitions), err // the core is about to be replaced
	}
	return result, err
}

func refuse(err *kerr.Error, partitions []Leadership) txn.AddResult {
	return txn.AddResult{Codes: slices.Repeat([]int16{err.Code}, len(partitions))}
}

func (g *Gate) serveMarkers(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	index, markers, _, err := decode[uint64, marker](request)
	if err != nil {
		return nil, err
	}
	if err := g.view.await(ctx, index); err != nil {
		return nil, err
	}
	codes := make([]int16, len(markers))
	for i, err := range g.writeMarkers(ctx, markers) {
		if code, ok := errors.AsType[*kerr.Error](err); ok {
			codes[i] = code.Code
		} else if err != nil {
			codes[i] = cmp.Or(coord.KafkaError(err), kerr.RequestTimedOut).Code
		}
	}
	return encode(struct{}{}, codes), nil
}

// writeMarkers writes markers concurrently, so that they share a sync. Only nil and
// INVALID_PRODUCER_EPOCH are final: a leader never decides that a partition is gone.
func (g *Gate) writeMarkers(ctx context.Context, markers []marker) []error {
	errs := make([]error, len(markers))
	var writing sync.WaitGroup
	for i, m := range markers {
		writing.Go(func() { errs[i] = g.writeMarker(ctx, m) })
	}
	writing.Wait()
	return errs
}

func (g *Gate) writeMarker(ctx context.Context, m marker) error {
	gd := g.acquire(m.Leadership, m.ProducerID)
	defer g.release(gd)
	t := g.ledTopic(m.Leadership) // after acquire, or Sweep could have taken the guard
	if t == nil {
		return kerr.NotLeaderForPartition
	}
	write := g.markLog
	if t.Name == topicname.ConsumerOffsets {
		write = g.markOffsets
	}
	err := write(ctx, gd, m.Stamp, coord.Marker{Topic: t.Name, Partition: m.Partition, ProducerID: m.ProducerID,
		ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Commit, Version: m.Version})
	if err != nil && !errors.Is(err, kerr.InvalidProducerEpoch) {
		return err
	}
	return gd.locked(ctx, func() error {
		gd.Ended(m.Stamp)
		return err
	})
}

// markOffsets passes a marker to the group coordinator, which resolves the pending offsets.
func (g *Gate) markOffsets(ctx context.Context, gd *guard, stamp txn.Stamp, m coord.Marker) error {
	return gd.locked(ctx, func() error {
		if !gd.End(stamp) {
			return kerr.TransactionCoordinatorFenced
		}
		err := g.groups(ctx, gd.key.LeaderEpoch, m)
		if errors.Is(err, coord.ErrMarkerFenced) {
			return kerr.InvalidProducerEpoch
		}
		return err
	})
}

// markLog appends a marker and waits until it is committed. A retry waits for the first.
func (g *Gate) markLog(ctx context.Context, gd *guard, stamp txn.Stamp, m coord.Marker) error {
	p, err := g.replicas.Partition(gd.key.Topic, m.Partition)
	if err != nil {
		return err
	}
	var end int64
	err = gd.locked(ctx, func() error {
		if !gd.End(stamp) {
			return kerr.TransactionCoordinatorFenced
		}
		if gd.appended != stamp {
			pending, err := p.Start(ctx, coord.EncodeMarker(time.Now().UnixMilli(), m),
				replica.AppendOptions{Origin: replica.FromCoordinator, Acks: replica.AcksAll, LeaderEpoch: gd.key.LeaderEpoch})
			if err != nil {
				return err
			}
			gd.appended, gd.appendedEnd = stamp, pending.Result().LastOffset+1
		}
		end = gd.appendedEnd
		return nil
	})
	if err == nil {
		err = p.WaitCommitted(ctx, end)
	}
	if err == nil && p.LeaderEpoch() != gd.key.LeaderEpoch {
		return kerr.NotLeaderForPartition // the offset may be another record's by now
	}
	return err
}

// ledTopic returns l's topic if the metadata has this node leading in l's epoch, or nil.
func (g *Gate) ledTopic(l Leadership) *meta.Topic {
	im := g.view.image()
	if p := im.Partition(l.Topic, l.Partition); p == nil || p.Leader != g.view.opts.NodeID || p.LeaderEpoch != l.LeaderEpoch {
		return nil
	}
	return im.Topic(l.Topic)
}

// acquire returns a guard, which is not forgotten before release.
func (g *Gate) acquire(l Leadership, producerID int64) *guard {
	key := guardKey{l, producerID}
	g.mu.Lock()
	defer g.mu.Unlock()
	gd := g.guards[key]
	if gd == nil {
		gd = &guard{key: key, lock: wait.NewLock()}
		g.guards[key] = gd
	}
	gd.users++
	return gd
}

func (g *Gate) release(gd *guard) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if gd.users--; gd.users == 0 && gd.Idle() {
		delete(g.guards, gd.key)
	}
}

func (gd *guard) locked(ctx context.Context, f func() error) error {
	if !gd.lock.Acquire(ctx) {
		return ctx.Err()
	}
	defer gd.lock.Release()
	return f()
}
