package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// StaleKeys is how a refresh finds the keys that the target must lose.
type StaleKeys uint8

// The values of StaleKeys.
const (
	IgnoreStale StaleKeys = iota // there are none, or the user accepts them
	DeleteStale                  // they are the table's keys whose rows do not reach the sink
	SweepStale                   // they are the target's keys that the refresh does not write
)

// refreshEpochRows bounds an epoch of a refresh whose sink is outside the log, which counts no bytes.
const refreshEpochRows = 1 << 18

// RefreshSink passes the rows of a table, which scan emits, along the path to one of its sinks, in as many
// epochs as they need. Those commit no operator state, so an interrupted refresh can simply begin again.
// It returns ErrStopped if the run was asked to end.
func (s *Shard) RefreshSink(ctx context.Context, sink *dsl.Node, stale StaleKeys, scan func(emit func(*columnar.Batch) error) error) (err error) {
	if err := s.beginTerm(ctx); err != nil {
		return err
	}
	s.Commits.Tentative = true
	s.Commits.Begin()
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
	push, rows := side.Push, 0
	if stale == DeleteStale {
		push = side.Deleting()
	}
	wrote := func(n int) error {
		if rows += n; rows < refreshEpochRows && !s.txn.Full() {
			return nil
		}
		rows = 0
		if err := s.commitRefresh(ctx, b); err != nil {
			return err
		}
		if err := s.Deliveries.awaitRoom(ctx, b); err != nil || !s.stopped(ctx) {
			s.Commits.Begin()
			return err
		}
		return cmp.Or(s.Deliveries.deliverAll(ctx, b), ErrStopped)
	}
	if _, own := s.ledgers.of(sink); own != nil && stale == DeleteStale {
		if err := own.Withdraw(counted(side.Write, wrote)); err != nil {
			return err
		}
	} else if own != nil {
		own.Forget()
	}
	write := func() error { return scan(counted(push, wrote)) }
	switch {
	case stale != SweepStale:
		err = write()
	case sink.Sink.Outbox == nil:
		err = s.sweep(ctx, sink, write, wrote)
	default:
		if err = s.drainOutboxes(ctx, b); err == nil {
			err = s.sweepRemote(ctx, sink, side, scan, wrote)
		}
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

// counted returns a function that calls write, and then wrote with the number of rows.
func counted(write func(*columnar.Batch) error, wrote func(rows int) error) func(*columnar.Batch) error {
	return func(b *columnar.Batch) error {
		if err := write(b); err != nil {
			return err
		}
		return wrote(b.Len())
	}
}

// sweep calls write, then deletes every key of the sink's topic that it has not written.
func (s *Shard) sweep(ctx context.Context, sink *dsl.Node, write func() error, wrote func(rows int) error) (err error) {
	topic, stale := sink.Sink.Topic, &topicKeys{bag: s.State.NewBag()}
	defer func() { err = errors.Join(err, stale.bag.Close()) }()
	if err := stale.read(ctx, s.Log, topic, func([]byte) (bool, error) { return true, nil }); err != nil {
		return fmt.Errorf("sink %s: %w", sink.Name, err)
	}
	log := s.txn.Log
	s.txn.Log = keyTracker{log, topic, stale}
	s.Commits.Begin()
	err = write()
	if s.txn.Log = log; err != nil {
		return err
	}
	out := s.txn.NewWriter(ctx)
	return stale.each(func(partition int32, key []byte) error {
		if err := out.Append(topic, partition, time.Now().UnixMilli(), key, nil); err != nil {
			return err
		}
		return wrote(1)
	})
}

func (s *Shard) commitRefresh(ctx context.Context, b *dataflow.Builder) error {
	if err := b.FlushSideChains(); err != nil {
		return err
	}
	if _, err := s.ledgers.write(ctx); err != nil {
		return err
	}
	return s.Commits.Commit(ctx, commit.Epoch{Kind: commit.SinksOnly})
}

// keyTracker removes from stale the keys that are written to a topic.
type keyTracker struct {
	commit.Writer
	topic string
	stale *topicKeys
}

// Append implements commit.Writer.
func (t keyTracker) Append(topic string, partition int32, ms int64, key, value []byte, headers ...client.Header) error {
	err := t.Writer.Append(topic, partition, ms, key, value, headers...)
	if err == nil && topic == t.topic {
		err = t.stale.remove(partition, key)
	}
	return err
}
