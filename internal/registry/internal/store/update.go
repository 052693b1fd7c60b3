package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry/internal/catalog"
	"github.com/millrace/millrace/internal/wait"
)

// transactionTimeout ends the transaction of a writer that has died.
const transactionTimeout = 10 * time.Second

// backoff limits the random pause of a fenced writer.
var backoff = wait.Backoff{First: 20 * time.Millisecond, Max: time.Second}

var topicSpec = client.TopicSpec{Name: Topic, Partitions: 1, Configs: map[string]string{
	"cleanup.policy":    "compact",
	"max.message.bytes": fmt.Sprint(8 * catalog.MaxSchemaBytes), // JSON can take six bytes for one
}}

// Change decides on a catalog which records to write, if any. It may be called several times.
type Change func(*catalog.Catalog) ([]catalog.Record, error)

// Update commits a change. After an error that is not the change's own, it may have been committed.
func (s *Store) Update(ctx context.Context, change Change) error {
	// Most registrations repeat an earlier one. They fence nobody, and need no right to write.
	c, err := s.Read(ctx)
	if err != nil {
		return err
	}
	if records, err := change(c); err != nil || len(records) == 0 {
		return err
	}
	if !s.writing.Acquire(ctx) {
		return ctx.Err()
	}
	defer s.writing.Release()
	if err := s.prepareTopic(ctx); err != nil {
		return err
	}
	for n := 0; ; n++ {
		err := s.attempt(ctx, change)
		if !errors.Is(err, client.ErrFenced) && !errors.Is(err, client.ErrAbortable) && !errors.Is(err, client.ErrAborted) ||
			errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, client.ErrRecordRefused) || wait.For(ctx, rand.N(backoff.Delay(n))) != nil {
			return err
		}
	}
}

func (s *Store) prepareTopic(ctx context.Context) error {
	if err := s.client.EnsureTopics(ctx, topicSpec); err != nil {
		return err
	}
	configs, err := s.client.TopicConfigs(ctx, Topic)
	if policy := configs["cleanup.policy"]; err == nil && policy != "compact" {
		return catalog.Errorf(catalog.NotPermitted,
			"The topic %s has cleanup.policy=%s, so retention would delete schemas: millrace config set topic/%[1]s cleanup.policy=compact", Topic, policy)
	}
	return err
}

func (s *Store) attempt(ctx context.Context, change Change) error {
	p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: TransactionalID, Timeout: transactionTimeout})
	defer p.Close()
	if err := p.Init(ctx); err != nil {
		return err
	}
	c, err := s.catchUp(ctx, client.HighWatermark)
	if err != nil {
		return err
	}
	records, err := change(c)
	if err != nil || len(records) == 0 {
		return err
	}
	for _, r := range c.Seal(records) {
		if err := p.Append(Topic, 0, time.Now().UnixMilli(), r.Key, r.Value); err != nil {
			return err
		}
	}
	if err := p.End(ctx, true); err != nil {
		return err
	}
	return p.AwaitVisible(ctx)
}
