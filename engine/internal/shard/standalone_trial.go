package shard

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs"
)

// This file supports engine.Trial, which runs a pipeline's tests in memory.

// UseMemoryLog gives a shard a log in memory, and an exchange that never makes a sender wait.
func (s *Shard) UseMemoryLog() {
	s.becomePrivate(&commit.MemoryLog{}, membership.NewLease(&client.Generation{}))
	s.ExchangeBytes = exchange.Unbounded
	s.State.Stores = nil // the shard gets its own stores, which Crash discards
}

// Crash simulates a process crash after UseMemoryLog: the shard loses everything except its log, and recovers from that
// log.
func (s *Shard) Crash(ctx context.Context) error {
	log, recorded := s.txn.Log.(*commit.MemoryLog), committed.NewRecorded()
	if err := errors.Join(log.Abort(ctx), s.State.Close(), log.Read(s.Plan.SplitsTopic(), recorded.Apply)); err != nil {
		return err
	}
	s.State.FS = vfs.Memory()
	if err := s.LoadEpoch(recorded); err != nil {
		return err
	}
	s.Last.Number.Store(recorded.Epoch.Epoch)
	s.Commits.Reset()
	read := func(restore committed.RecordFunc) error { return log.Read(s.Plan.ChangelogTopic(), restore) }
	if err := s.State.LoadCheckpoints(read); err != nil {
		return err
	}
	return s.sinks.Aborted(ctx)
}
