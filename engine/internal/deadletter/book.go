// Package deadletter reads a pipeline's dead letters, which are its error rows in topics. It also keeps the redrive
// topic, through which commands ask the workers to process those records again; see docs/internals/redrive.md.
package deadletter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
)

// The kinds of record in the redrive topic; docs/internals/redrive.md has their format.
const (
	requestPrefix = "request/"
	outcomePrefix = "outcome/"
	horizonPrefix = "horizon/"
)

// Book is the content of a pipeline's redrive topic.
//
// A position in the dead-letter topic, moved in a transaction, would let commands fence each other, block the workers
// while a killed command's transaction is open, and allow no filter. The redrive topic is a set of requests and outcomes
// instead:
//
//  1. A request's key follows from its letter, so all commands make the same request.
//  2. A worker writes the outcome in the epoch that has the record's effects, and deletes the request.
//  3. A request that has an outcome is void, whichever was written first.
//  4. Outcomes are deleted only below the horizon, an epoch. The request for a letter from an earlier epoch is void too.
type Book struct {
	Outcomes map[string]redrive.Outcome // by the key of the request

	client    *client.Client
	partition client.TopicPartition
	requests  map[string]*redrive.Request // the requests without an outcome, by key
	end       int64

	horizon       uint64
	expiredBefore uint64          // the outcomes of all epochs before this epoch are older than outcomesKept
	obsoleteKeys  map[string]bool // keys for Expire to delete: lower horizons, and requests below the horizon
}

// NewBook returns a book that has read nothing.
func NewBook(c *client.Client, topic string) *Book {
	return &Book{
		Outcomes: map[string]redrive.Outcome{}, client: c, partition: client.TopicPartition{Topic: topic},
		requests: map[string]*redrive.Request{}, obsoleteKeys: map[string]bool{},
	}
}

// Spec returns the settings of the redrive topic. A request is somewhat larger than its record.
func (b *Book) Spec() client.TopicSpec {
	return client.TopicSpec{
		Name: b.partition.Topic, Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"},
		Tuning: map[string]string{"segment.bytes": "52428800", "max.message.bytes": "8388608"},
	}
}

// Read reads what has been committed since the last call, up to an end of the topic.
func (b *Book) Read(ctx context.Context, until client.OffsetSpec) error {
	end, err := readPartition(ctx, b.client, b.partition, b.end, until, b.apply)
	if err != nil {
		return fmt.Errorf("read %s: %w", b.partition.Topic, err)
	}
	b.end = end
	b.voidBelowHorizon()
	return nil
}

// apply updates the book with one record. It ignores records that it does not understand, which must not stop a
// pipeline.
func (b *Book) apply(r *record.Record) error {
	if r.Value == nil {
		b.applyTombstone(string(r.Key))
	} else if epoch, ok := strings.CutPrefix(string(r.Key), horizonPrefix); ok {
		b.applyHorizon(epoch)
	} else if key, ok := strings.CutPrefix(string(r.Key), outcomePrefix); ok {
		var o redrive.Outcome
		_ = json.Unmarshal(r.Value, &o) // the request has ended, even if the outcome does not decode
		b.Outcomes[key] = o
		delete(b.requests, key)
		if time.Since(time.UnixMilli(r.Timestamp)) > outcomesKept {
			b.expiredBefore = max(b.expiredBefore, o.Epoch+1)
		}
	} else if key, ok := strings.CutPrefix(string(r.Key), requestPrefix); ok && !b.Has(key) {
		q := &redrive.Request{Key: key}
		if head, value, hasValue := bytes.Cut(r.Value, []byte{'\n'}); json.Unmarshal(head, q) == nil {
			b.requests[key] = q
			if hasValue {
				q.Record.Value = append([]byte{}, value...)
			}
		}
	}
	return nil
}

// Has reports whether a request has been made.
func (b *Book) Has(key string) bool {
	_, ended := b.Outcomes[key]
	return ended || b.requests[key] != nil
}

// Waiting returns the requests without an outcome, in no order.
func (b *Book) Waiting() []*redrive.Request { return slices.Collect(maps.Values(b.requests)) }

// Ask writes requests, after creating the topic if need be. It returns the requests that the topic rejects for their
// size.
func (b *Book) Ask(ctx context.Context, requests []*redrive.Request) (tooLarge []*redrive.Request, err error) {
	if err := b.client.EnsureTopics(ctx, b.Spec()); err != nil {
		return nil, err
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	for _, q := range requests {
		value, err := json.Marshal(q)
		if err != nil {
			return nil, err
		}
		if q.Record.Value != nil {
			value = append(append(value, '\n'), q.Record.Value...)
		}
		switch err := p.Append(b.partition.Topic, 0, now, []byte(requestPrefix+q.Key), value); {
		case errors.Is(err, client.ErrRecordTooLarge) && !errors.As(err, new(*client.RefusedRecords)):
			tooLarge = append(tooLarge, q)
		case err != nil:
			return nil, err
		}
	}
	return tooLarge, p.Flush(ctx)
}

// Writer appends to the transaction of an epoch.
type Writer interface {
	Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...client.Header) error
}

// maxWhyBytes bounds the reason in an outcome, which outlasts its letter.
const maxWhyBytes = 300

// WriteOutcome ends the requests of a record that has entered, or was refused, in an epoch.
func WriteOutcome(w Writer, topic string, e *redrive.Entry, epoch uint64) error {
	result, why := e.Result()
	why, now := strings.ToValidUTF8(why[:min(len(why), maxWhyBytes)], ""), time.Now().UnixMilli()
	for _, q := range e.Requests {
		value, err := json.Marshal(redrive.Outcome{Result: result, Why: why, Epoch: epoch, RecordID: q.RecordID, Towards: q.Towards, Split: q.Record.Split, Offset: q.Record.Offset})
		if err == nil {
			err = w.Append(topic, 0, now, []byte(outcomePrefix+q.Key), value)
		}
		if err == nil {
			err = w.Append(topic, 0, now, []byte(requestPrefix+q.Key), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetchOptions suit reads of records that exist, for which a long poll would only hold up the connection.
var fetchOptions = client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: 10 * time.Millisecond, MaxBytes: 4 << 20, BufferBytes: 8 << 20}

// readPartition calls do for the committed records from an offset, or the log start, to an end. It returns where it has stopped.
func readPartition(ctx context.Context, c *client.Client, tp client.TopicPartition, from int64, until client.OffsetSpec, do func(*record.Record) error) (int64, error) {
	ends, err := c.ListOffsets(ctx, until, tp)
	if err != nil || ends[tp] <= from {
		return from, err
	}
	starts, err := c.ListOffsets(ctx, client.Earliest, tp)
	if err != nil {
		return from, err
	}
	at := max(from, starts[tp])
	reader := logrange.Reader{Client: c, Options: fetchOptions, End: logrange.MayPassEnd}
	reader.AfterFetch = func(next int64) error { at = next; return nil }
	if err := reader.ReadPartition(ctx, tp, at, ends[tp], func(r *client.Records) error { return do(&r.Record) }); err != nil {
		return from, err
	}
	return at, nil
}
