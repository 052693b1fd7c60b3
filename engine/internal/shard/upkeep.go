package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Some epochs run without tasks. They move no position, and the coordinator writes their records.

// rewriteChangelog writes all state to the changelog again, in an epoch of its own.
func (s *Shard) rewriteChangelog(ctx context.Context, loss *committed.ChangelogLoss) error {
	s.Logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", s.Plan.ChangelogTopic())
	if err := s.State.Entries(nil, s.txn.newWriter(ctx).AppendChange); err != nil {
		return err
	}
	s.Last.AcceptChangelog(loss)
	return s.commitState(ctx)
}

// commitState commits an epoch after whose failure the state is loaded again.
func (s *Shard) commitState(ctx context.Context) error {
	s.open.began = time.Now()
	err := s.commit(ctx, &dataflow.Acks{})
	s.open.unannounced, s.open.inDoubt = false, nil
	return err
}

// ReplaceState replaces the operators' records in the changelog by those that write puts, in one epoch.
func (s *Shard) ReplaceState(ctx context.Context, operators []*dsl.Node, write func(put committed.RecordFunc) error) error {
	began := time.Now()
	err := s.replaceRecords(ctx, operators, write)
	if err == nil {
		for _, n := range operators {
			s.Last.Rebuilt(n)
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
func (s *Shard) replaceRecords(ctx context.Context, operators []*dsl.Node, write func(put committed.RecordFunc) error) error {
	topic, now := s.Plan.ChangelogTopic(), time.Now().UnixMilli()
	had, err := s.Log.KeysOf(ctx, topic, func(key []byte) (bool, error) {
		name, err := statestore.Operator(key)
		return slices.ContainsFunc(operators, func(n *dsl.Node) bool { return s.Last.StableName(n) == name }), err
	})
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", topic, err)
	}
	err = write(func(partition int32, key, value []byte) error {
		delete(had, committed.TopicKey{Partition: partition, Key: string(key)})
		s.txn.uncommitted.Add(int64(len(key) + len(value)))
		return s.txn.log.Append(topic, partition, now, key, value)
	})
	for k := range had {
		if err == nil {
			err = s.txn.log.Append(topic, k.Partition, now, []byte(k.Key), nil)
		}
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return nil
}

// StaleKeys is how a refresh finds the keys that the target must lose.
type StaleKeys uint8

// The values of StaleKeys.
const (
	IgnoreStale StaleKeys = iota // there are none, or the user accepts them
	DeleteStale                  // they are the table's keys whose rows do not reach the sink
	SweepStale                   // they are the topic's keys that the refresh does not write
)

// refreshEpochRows bounds an epoch of a refresh whose sink is outside the log, which counts no bytes.
const refreshEpochRows = 1 << 18

// RefreshSink passes the rows of a table, which scan emits, along the path to one of its sinks, in as many
// epochs as they need. Those commit no operator state, so an interrupted refresh can simply begin again.
// It returns ErrStopped if the run was asked to end.
func (s *Shard) RefreshSink(ctx context.Context, sink *dsl.Node, stale StaleKeys, scan func(emit func(*columnar.Batch) error) error) (err error) {
	s.open.tentative, s.open.began = true, time.Now()
	env, err := s.env()
	if err != nil {
		return err
	}
	b := dataflow.NewBuilder(ctx, env)
	defer func() { err = errors.Join(err, b.Close()) }()
	side, err := b.SideChain(sink)
	if err != nil {
		return err
	}
	if _, ledger := s.ledgers.of(sink); ledger != nil && stale == DeleteStale {
		if err := ledger.Withdraw(side.Write); err != nil {
			return err
		}
	} else if ledger != nil {
		ledger.Forget()
	}
	push, rows := side.Push, 0
	if stale == DeleteStale {
		push = side.Deleting()
	}
	wrote := func(n int) error {
		if rows += n; rows < refreshEpochRows && !s.txn.full() {
			return nil
		}
		rows = 0
		if err := s.commitRefresh(ctx, b); err != nil || !s.stopped(ctx) {
			return err
		}
		return ErrStopped
	}
	write := func() error {
		return scan(func(batch *columnar.Batch) error {
			if err := push(batch); err != nil {
				return err
			}
			return wrote(batch.Len())
		})
	}
	if stale == SweepStale {
		err = s.sweep(ctx, sink, write, wrote)
	} else {
		err = write()
	}
	if err != nil {
		return err
	}
	s.Last.EndRefresh(sink)
	if err := s.commitRefresh(ctx, b); err != nil {
		s.Last.BeginRefresh(sink, stale == SweepStale)
		return err
	}
	s.endIsolation()
	s.State.Finalize(false) // undoes what the operators did when they were opened
	return nil
}

// sweep calls write, then deletes every key of the sink's topic that it has not written.
func (s *Shard) sweep(ctx context.Context, sink *dsl.Node, write func() error, wrote func(rows int) error) error {
	topic := sink.Sink.Topic
	stale, err := s.Log.KeysOf(ctx, topic, func([]byte) (bool, error) { return true, nil })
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
			err = out.Append(topic, k.Partition, time.Now().UnixMilli(), []byte(k.Key), nil)
		}
		if err == nil {
			err = wrote(1)
		}
	}
	return err
}

func (s *Shard) commitRefresh(ctx context.Context, b *dataflow.Builder) error {
	if err := b.FlushSideChains(); err != nil {
		return err
	}
	if _, err := s.recordLedgers(ctx); err != nil {
		return err
	}
	if err := s.commit(ctx, &dataflow.Acks{}); err != nil {
		return err
	}
	s.open.began, s.open.unannounced = time.Now(), false
	return nil
}

// keyTracker removes from stale the keys that are written to a topic.
type keyTracker struct {
	writer
	topic string
	stale map[committed.TopicKey]bool
}

// Append implements writer.
func (t keyTracker) Append(topic string, partition int32, ms int64, key, value []byte, headers ...client.Header) error {
	err := t.writer.Append(topic, partition, ms, key, value, headers...)
	if err == nil && topic == t.topic {
		delete(t.stale, committed.TopicKey{Partition: partition, Key: string(key)})
	}
	return err
}
