package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Some epochs run without tasks. They move no position, and the coordinator writes their records.

// rewriteChangelog writes all state to the changelog again, in an epoch of its own.
func (s *shard) rewriteChangelog(ctx context.Context, loss *changelogLoss) error {
	s.logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", s.plan.ChangelogTopic())
	if err := s.backend.entries(nil, s.txn.newWriter(ctx).appendChange); err != nil {
		return err
	}
	s.last.acceptChangelog(loss)
	return s.commitState(ctx)
}

// commitState commits an epoch after whose failure the state is loaded again.
func (s *shard) commitState(ctx context.Context) error {
	s.open.began = time.Now()
	err := s.commit(ctx, &barrierAcks{})
	s.open.unannounced, s.open.inDoubt = false, nil
	return err
}

// replaceState replaces the operators' records in the changelog by those that write puts, in one epoch.
func (s *shard) replaceState(ctx context.Context, operators []*dsl.Node, write func(put recordFunc) error) error {
	began := time.Now()
	err := s.replaceRecords(ctx, operators, write)
	if err == nil {
		for _, n := range operators {
			s.last.rebuilt(n)
		}
		err = s.commitState(ctx)
	}
	if err != nil && time.Since(began) >= s.txn.limits.timeout {
		s.txn.limits.timedOut(s.txn.uncommitted.Load())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

// replaceRecords appends the records from write, then tombstones for the operators' other keys.
func (s *shard) replaceRecords(ctx context.Context, operators []*dsl.Node, write func(put recordFunc) error) error {
	topic, now := s.plan.ChangelogTopic(), time.Now().UnixMilli()
	had, err := s.log.keysOf(ctx, topic, func(key []byte) (bool, error) {
		name, err := statestore.Operator(key)
		return slices.ContainsFunc(operators, func(n *dsl.Node) bool { return s.last.stableName(n) == name }), err
	})
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", topic, err)
	}
	err = write(func(partition int32, key, value []byte) error {
		delete(had, topicKey{partition: partition, key: string(key)})
		s.txn.uncommitted.Add(int64(len(key) + len(value)))
		return s.txn.log.Append(topic, partition, now, key, value)
	})
	for k := range had {
		if err == nil {
			err = s.txn.log.Append(topic, k.partition, now, []byte(k.key), nil)
		}
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return nil
}

// staleKeys is how a refresh finds the keys that the target must lose.
type staleKeys uint8

// The values of staleKeys.
const (
	ignoreStale staleKeys = iota // there are none, or the user accepts them
	deleteStale                  // they are the table's keys whose rows do not reach the sink
	sweepStale                   // they are the topic's keys that the refresh does not write
)

// refreshEpochRows bounds an epoch of a refresh whose sink is outside the log, which counts no bytes.
const refreshEpochRows = 1 << 18

// refreshSink passes the rows of a table, which scan emits, along the path to one of its sinks, in as many
// epochs as they need. Those commit no operator state, so an interrupted refresh can simply begin again.
// It returns errStopped if the run was asked to end.
func (s *shard) refreshSink(ctx context.Context, sink *dsl.Node, stale staleKeys, scan func(emit func(*columnar.Batch) error) error) (err error) {
	s.open.tentative, s.open.began = true, time.Now()
	env, err := s.flowEnv()
	if err != nil {
		return err
	}
	b := newBuilder(ctx, env)
	defer func() { err = errors.Join(err, b.close()) }()
	side, err := b.sideChain(sink)
	if err != nil {
		return err
	}
	if _, ledger := s.ledgers.of(sink); ledger != nil && stale == deleteStale {
		if err := ledger.Withdraw(side.write); err != nil {
			return err
		}
	} else if ledger != nil {
		ledger.Forget()
	}
	push, rows := side.push, 0
	if stale == deleteStale {
		push = side.deleting()
	}
	wrote := func(n int) error {
		if rows += n; rows < refreshEpochRows && !s.txn.full() {
			return nil
		}
		rows = 0
		if err := s.commitRefresh(ctx, b); err != nil || !s.stopped(ctx) {
			return err
		}
		return errStopped
	}
	write := func() error {
		return scan(func(batch *columnar.Batch) error {
			if err := push(batch); err != nil {
				return err
			}
			return wrote(batch.Len())
		})
	}
	if stale == sweepStale {
		err = s.sweep(ctx, sink, write, wrote)
	} else {
		err = write()
	}
	if err != nil {
		return err
	}
	s.last.endRefresh(sink)
	if err := s.commitRefresh(ctx, b); err != nil {
		s.last.beginRefresh(sink, stale == sweepStale)
		return err
	}
	s.endIsolation()
	s.backend.finalize(false) // undoes what the operators did when they were opened
	return nil
}

// sweep calls write, then deletes every key of the sink's topic that it has not written.
func (s *shard) sweep(ctx context.Context, sink *dsl.Node, write func() error, wrote func(rows int) error) error {
	topic := sink.Sink.Topic
	stale, err := s.log.keysOf(ctx, topic, func([]byte) (bool, error) { return true, nil })
	if err != nil {
		return fmt.Errorf("sink %s: read the keys of %s: %w", sink.Name, topic, err)
	}
	log := s.txn.log
	s.txn.log = keyTracker{log, topic, stale}
	err = write()
	s.txn.log = log
	out := s.txn.newWriter(ctx)
	for k := range stale {
		if err == nil {
			err = out.Append(topic, k.partition, time.Now().UnixMilli(), []byte(k.key), nil)
		}
		if err == nil {
			err = wrote(1)
		}
	}
	return err
}

func (s *shard) commitRefresh(ctx context.Context, b *builder) error {
	if err := b.flushSideChains(); err != nil {
		return err
	}
	if _, err := s.recordLedgers(ctx); err != nil {
		return err
	}
	if err := s.commit(ctx, &barrierAcks{}); err != nil {
		return err
	}
	s.open.began, s.open.unannounced = time.Now(), false
	return nil
}

// keyTracker removes from stale the keys that are written to a topic.
type keyTracker struct {
	writer
	topic string
	stale map[topicKey]bool
}

// Append implements writer.
func (t keyTracker) Append(topic string, partition int32, ms int64, key, value []byte, headers ...client.Header) error {
	err := t.writer.Append(topic, partition, ms, key, value, headers...)
	if err == nil && topic == t.topic {
		delete(t.stale, topicKey{partition: partition, key: string(key)})
	}
	return err
}
