package shard

import (
	"context"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
)

// All workers of a pipeline share one transactional ID for each shard. The worker that initialized the ID last has
// completed the ID's open transaction, and is the only one that can commit; the group only decides which worker should
// try. So every initialization is a take-over, after which the worker must look up the last commit again.
//
// An epoch number does not identify the worker that made a commit, since a successor continues with the same numbers.
// So each commit carries a commit ID: its epoch number and a random ID of the take-over.

func (o *Options) transactionalID() string { return o.shardID(o.Index) }

func (o *Options) shardID(shard int) string { return o.Plan.Graph.Name + "/" + strconv.Itoa(shard) }

// groupMeta returns what identifies the worker in an offset commit. Once there is a layout, the transactional ID alone
// fences other workers: shards come and go with rebalances, which must not abort the epochs of the shards that stay.
func (s *Shard) groupMeta() client.GroupMeta {
	if s.Last.Layout == nil || s.AtLeastOnce {
		return s.lease.Meta()
	}
	return client.GroupMeta{Group: s.Plan.Graph.Name, Generation: -1}
}

// WorkerID returns the worker's group instance ID.
func (o *Options) WorkerID() string { return o.Plan.Graph.Name + "/" + o.Worker }

// openWriter fences all other workers and completes any transaction left open.
func (s *Shard) openWriter(ctx context.Context) error {
	if err := s.initWriter(ctx, s.transactionalID()); err != nil {
		return fmt.Errorf("take over the transactional id: %w", err)
	}
	return nil
}

func (s *Shard) newProducer(id string) commit.Writer {
	// The producer's buffer is not counted in the state's memory budget, so it scales with that budget. The changelog's
	// open batches take as much memory again.
	options := s.Plan.Graph.Options
	o := client.ProducerOptions{Logger: s.Logger, Throttled: s.throttled, BufferBytes: min(max(s.State.BufferMemory()/16, 4<<20), 64<<20)}
	if batch := int(o.BufferBytes) / max(int(options.StatePartitions), 1); batch < 1<<20 {
		o.BatchBytes = max(batch, 256<<10) - 16<<10
	}
	return commit.NewWriter(s.Client, client.TxnOptions{TransactionalID: id, Timeout: s.txn.Timeout(), ProducerOptions: o}, s.AtLeastOnce)
}

// initWriter replaces the shard's producer by a new producer, and initializes the given transactional ID.
func (s *Shard) initWriter(ctx context.Context, id string) error {
	_ = s.txn.Close() // only discards records
	s.txn.Log = s.newProducer(id)
	return s.txn.Log.Init(ctx)
}

// endTransaction ends the transaction of a failed epoch, and returns the ID of the last commit.
// After an error the worker must take over again.
func (s *Shard) endTransaction(ctx context.Context, inDoubt bool) (id string, err error) {
	if s.assignment == nil { // a trial or a backfill, which has its log to itself
		return s.Last.CommitID, s.txn.Log.Abort(ctx)
	}
	// An abort may initialize the ID, which in a replaced worker would fence its successor.
	lease, err := s.assignment.Acquire(ctx, nil)
	if err != nil {
		s.abandonTransaction(ctx)
		return "", err
	}
	interrupted := lease != s.lease
	if interrupted && s.AtLeastOnce {
		s.abandonTransaction(ctx)
		return "", membership.ErrReplaced // another worker may have written without committing
	}
	s.lease = lease
	if inDoubt || interrupted || s.txn.Log.Abort(ctx) != nil {
		if err := s.openWriter(ctx); err != nil {
			return "", err
		}
	}
	return s.Log.LastCommitID(ctx, s.Last)
}

// abandonTransaction aborts the open transaction of a worker that no longer runs the pipeline. It fences nobody. A
// failure is harmless: the successor or the timeout aborts the transaction.
func (s *Shard) abandonTransaction(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, committed.LookUpTimeout)
	defer cancel()
	if err := s.txn.Log.Abandon(ctx); err != nil {
		s.Logger.Debug("could not abort the transaction", "error", err)
	}
}

// ExplainDuplicate wraps the error with which the group has fenced this worker.
func (s *Shard) ExplainDuplicate(err error) error {
	return fmt.Errorf("another process runs worker %s of pipeline %s now, so this one has ended; give each process its own worker name, or, if that process runs another job, give its file a `pipeline:` name of its own: %w", s.Worker, s.Plan.Graph.Name, err)
}
