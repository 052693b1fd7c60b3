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
func (j *job) transactionalID() string { return j.plan.Graph.Name + "/0" }

// workerID returns the worker's group instance ID, which was its transactional ID in earlier releases.
func (j *job) workerID() string { return j.plan.Graph.Name + "/" + j.options.Worker }

// openWriter fences all other workers and completes any transaction left open.
func (p *Pipeline) openWriter(ctx context.Context) error {
	err := p.initWriter(ctx, p.transactionalID())
	if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) && p.workerID() != p.transactionalID() {
		err = p.fallBackToWorkerID(ctx, err)
	}
	if err != nil {
		return fmt.Errorf("take over the transactional id: %w", err)
	}
	return nil
}

func (p *Pipeline) newWriter(id string) writer {
	o := client.ProducerOptions{Logger: p.logger}
	if p.options.AtLeastOnce {
		return &plainWriter{p.client.NewProducer(o), p.client, o}
	}
	return transaction{p.client.NewTxnProducer(client.TxnOptions{TransactionalID: id, Timeout: p.limits.timeout, ProducerOptions: o})}
}

// initWriter replaces the writer by one with the given transactional ID.
func (p *Pipeline) initWriter(ctx context.Context, id string) error {
	if p.writer != nil {
		_ = p.writer.Close() // only discards records
	}
	p.writer = p.newWriter(id)
	if err := p.writer.init(ctx); err != nil || p.options.AtLeastOnce {
		return err
	}
	p.abortForeign(ctx, id)
	return nil
}

// fallBackToWorkerID serves ACLs that were written for an earlier release. The group's generation
// still fences the other workers.
func (p *Pipeline) fallBackToWorkerID(ctx context.Context, denied error) error {
	if err := p.initWriter(ctx, p.workerID()); errors.Is(err, client.ErrNotAuthorized) {
		return denied
	} else if err != nil {
		return err
	}
	missing := RightsMissing{Principal: p.options.Principal, permissions: []permission{{"write", "transactional-id", p.transactionalID()}}}
	p.logger.Warn(fmt.Sprintf("transactional id %s is denied, so this worker uses %s, and a take-over can take a minute; an administrator can allow it with: %s",
		p.transactionalID(), p.workerID(), missing.Commands()[0]))
	return nil
}

// abortForeign aborts the transactions that workers have left open under IDs of their own. That
// only saves time: otherwise consumers and this worker's restore wait until they time out.
func (p *Pipeline) abortForeign(ctx context.Context, own string) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	open, err := p.client.OpenTransactions(ctx)
	for _, id := range open {
		if id != own && strings.HasPrefix(id, p.plan.Graph.Name+"/") {
			w := p.newWriter(id)
			err = errors.Join(err, w.init(ctx), w.Close())
		}
	}
	if err != nil {
		p.logger.Debug("could not abort the transactions of other workers", "error", err)
	}
}

// endTransaction ends the transaction of a failed epoch, and returns the mark of the last commit.
// After an error the worker must take over again.
func (p *Pipeline) endTransaction(ctx context.Context, inDoubt bool) (mark string, err error) {
	if p.group == nil { // a trial or a replay, which has its log to itself
		return p.last.mark, p.writer.abort(ctx)
	}
	// An abort may initialize the ID, which in a replaced worker would fence its successor.
	tenure, err := p.group.acquire(ctx, nil)
	if err != nil {
		p.abandonTransaction(ctx)
		return "", err
	}
	interrupted := tenure != p.member
	if interrupted && p.options.AtLeastOnce {
		p.abandonTransaction(ctx)
		return "", errReplaced // another worker may have written without committing
	}
	p.member = tenure
	if inDoubt || interrupted || p.writer.abort(ctx) != nil {
		if err := p.openWriter(ctx); err != nil {
			return "", err
		}
	}
	home := splitsPartition(p.plan)
	at, err := p.client.FetchOffsets(ctx, p.plan.Graph.Name, true, home)
	return at[home].Metadata, err
}

// abandonTransaction aborts what a worker has written that no longer runs the pipeline. It fences
// nobody. A failure is harmless: the successor or the timeout aborts the transaction.
func (p *Pipeline) abandonTransaction(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	var err error
	if t, ok := p.writer.(transaction); ok {
		err = t.Abandon(ctx)
	} else {
		err = p.writer.abort(ctx)
	}
	if err != nil {
		p.logger.Debug("could not abort the transaction", "error", err)
	}
}
