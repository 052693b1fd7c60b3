package engine

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/log/client"
)

// refusals are the records that the log refused for good in the open epoch. When a
// broker says so, the sink has long gone on, and nobody knows the row. So the epoch is
// aborted and runs again; the sink that writes the same record again is refused at
// once, while it has the row in its hands, and reports it as a failed row.
//
// Rows are told by topic, key and value, since those are what comes out the same. Only
// the coordinator adds and clears, while no task runs.
type rejections struct {
	seed  maphash.Seed
	known map[uint64][]rejection
}

type rejection struct {
	topic  string
	record client.RefusedRecord
	cause  error
}

func newRejections() *rejections {
	return &rejections{seed: maphash.MakeSeed(), known: map[uint64][]rejection{}}
}

func (r *rejections) hash(topic string, key, value []byte) uint64 {
	return maphash.String(r.seed, topic) ^ maphash.Bytes(r.seed, key) ^ 3*maphash.Bytes(r.seed, value)
}

// add notes what a broker refused. False means that nothing of it is new: to run the
// epoch again would end the same way.
func (r *rejections) add(e *client.RefusedRecords) bool {
	fresh := false
	for _, rec := range e.Records {
		if r.check(e.Partition.Topic, rec.Key, rec.Value) != nil {
			continue
		}
		fresh = true
		h := r.hash(e.Partition.Topic, rec.Key, rec.Value)
		r.known[h] = append(r.known[h], rejection{e.Partition.Topic, rec, e})
	}
	return fresh
}

// check is an ErrRecordRefused if the log has refused this record.
func (r *rejections) check(topic string, key, value []byte) error {
	if len(r.known) == 0 {
		return nil
	}
	for _, k := range r.known[r.hash(topic, key, value)] {
		if k.topic == topic && (k.record.Key == nil) == (key == nil) && bytes.Equal(k.record.Key, key) && bytes.Equal(k.record.Value, value) {
			return rejectedRow{k.cause, k.record.Reason}
		}
	}
	return nil
}

func (r *rejections) clear() { clear(r.known) }

// refusedRecord is the error of a record that the log does not take, while the sink has
// its row in hand.
type rejectedRecord struct{ error }

func (e rejectedRecord) Unwrap() []error { return []error{connectors.ErrRecordRefused, e.error} }

// refusedRow is a refusal that is about one row. It keeps the reason and not the kinds
// of the broker's error, which was about a batch and its transaction.
type rejectedRow struct {
	cause  error
	reason string
}

func (e rejectedRow) Error() string {
	if e.reason != "" {
		return fmt.Sprintf("%v: %s", client.ErrRecordRefused, e.reason)
	}
	return e.cause.Error()
}

func (e rejectedRow) Unwrap() error {
	if errors.Is(e.cause, client.ErrRecordTooLarge) {
		return client.ErrRecordTooLarge
	}
	return client.ErrRecordRefused
}
