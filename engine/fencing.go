package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/client"
)

// All workers of a pipeline share one transactional ID. Whoever initialized it last has completed
// its open transaction, and alone can commit the next; the group only says who should try. So
// every initialization is a take-over, after which a worker must look up the last commit again.
//
// An epoch number does not tell whose commit that is, since a successor continues with the same
// numbers. So each commit carries a mark: its number and a random ID of the take-over.

// transactionalID returns the pipeline's transactional ID. The number is that of its only shard.
func (s *shard) transactionalID() string { return s.plan.Graph.Name + "/0" }

// workerID returns the worker's group instance ID, which was its transactional ID in earlier releases.
func (s *shard) workerID() string { return s.plan.Graph.Name + "/" + s.worker }

// openWriter fences all other workers and completes any transaction left open.
func (s *shard) openWriter(ctx context.Context) error {
	err := s.initWriter(ctx, s.transactionalID())
	if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) && s.workerID() != s.transactionalID() {
		err = s.fallBackToWorkerID(ctx, err)
	}
	if err != nil {
		return fmt.Errorf("take over the transactional id: %w", err)
	}
	return nil
}

func (s *shard) newProducer(id string) writer {
	o := client.ProducerOptions{Logger: s.logger}
	if s.atLeastOnce {
		return &plainWriter{s.client.NewProducer(o), s.client, o}
	}
	return txnWriter{s.client.NewTxnProducer(client.TxnOptions{TransactionalID: id, Timeout: s.txn.limits.timeout, ProducerOptions: o})}
}

// initWriter replaces the writer by one with the given transactional ID.
func (s *shard) initWriter(ctx context.Context, id string) error {
	_ = s.txn.close() // only discards records
	s.txn.log = s.newProducer(id)
	if err := s.txn.log.init(ctx); err != nil || s.atLeastOnce {
		return err
	}
	s.abortForeign(ctx, id)
	return nil
}

// fallBackToWorkerID serves ACLs that were written for an earlier release. The group's generation
// still fences the other workers.
func (s *shard) fallBackToWorkerID(ctx context.Context, denied error) error {
	if err := s.initWriter(ctx, s.workerID()); errors.Is(err, client.ErrNotAuthorized) {
		return denied
	} else if err != nil {
		return err
	}
	s.logger.Warn(fmt.Sprintf("transactional id %s is denied, so this worker uses %s, and a take-over can take a minute; an administrator can allow it with: %s",
		s.transactionalID(), s.workerID(), s.needs().explain(denied, nil, true).Commands()[0]))
	return nil
}

// abortForeign aborts the transactions that workers have left open under IDs of their own. That
// only saves time: otherwise consumers and this worker's restore wait until they time out.
func (s *shard) abortForeign(ctx context.Context, own string) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	open, err := s.client.OpenTransactions(ctx)
	for _, id := range open {
		if id != own && strings.HasPrefix(id, s.plan.Graph.Name+"/") {
			w := s.newProducer(id)
			err = errors.Join(err, w.init(ctx), w.Close())
		}
	}
	if err != nil {
		s.logger.Debug("could not abort the transactions of other workers", "error", err)
	}
}

// endTransaction ends the transaction of a failed epoch, and returns the mark of the last commit.
// After an error the worker must take over again.
func (s *shard) endTransaction(ctx context.Context, inDoubt bool) (mark string, err error) {
	if s.group == nil { // a trial or a replay, which has its log to itself
		return s.last.mark, s.txn.log.abort(ctx)
	}
	// An abort may initialize the ID, which in a replaced worker would fence its successor.
	tenure, err := s.group.acquire(ctx, nil)
	if err != nil {
		s.abandonTransaction(ctx)
		return "", err
	}
	interrupted := tenure != s.member
	if interrupted && s.atLeastOnce {
		s.abandonTransaction(ctx)
		return "", errReplaced // another worker may have written without committing
	}
	s.member = tenure
	if inDoubt || interrupted || s.txn.log.abort(ctx) != nil {
		if err := s.openWriter(ctx); err != nil {
			return "", err
		}
	}
	return s.log.lastMark(ctx)
}

// abandonTransaction aborts what a worker has written that no longer runs the pipeline. It fences
// nobody. A failure is harmless: the successor or the timeout aborts the transaction.
func (s *shard) abandonTransaction(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	var err error
	if t, ok := s.txn.log.(txnWriter); ok {
		err = t.Abandon(ctx)
	} else {
		err = s.txn.log.abort(ctx)
	}
	if err != nil {
		s.logger.Debug("could not abort the transaction", "error", err)
	}
}
