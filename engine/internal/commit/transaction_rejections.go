package commit

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Rejections holds the records that the log permanently rejected in the open epoch. A rejection
// arrives asynchronously, when its row is no longer known, so the epoch is retried. This time the
// same record fails synchronously, and the sink reports its row.
//
// Records are matched by topic, key and value, which are the same in the retry. Only the
// coordinator adds and clears, while no task runs.
type Rejections struct {
	seed  maphash.Seed
	known map[uint64][]rejection
}

type rejection struct {
	topic  string
	record client.RefusedRecord
	cause  error
}

func newRejections() *Rejections {
	return &Rejections{seed: maphash.MakeSeed(), known: map[uint64][]rejection{}}
}

func (r *Rejections) hash(topic string, key, value []byte) uint64 {
	return maphash.String(r.seed, topic) ^ maphash.Bytes(r.seed, key) ^ 3*maphash.Bytes(r.seed, value)
}

// Add stores rejected records. It returns false if none is new, so that a retry would be futile.
func (r *Rejections) Add(e *client.RefusedRecords) bool {
	fresh := false
	for _, rec := range e.Records {
		if r.check(e.Partition.Topic, rec.Key, rec.Value, rec.HeaderCount) != nil {
			continue
		}
		fresh = true
		h := r.hash(e.Partition.Topic, rec.Key, rec.Value)
		r.known[h] = append(r.known[h], rejection{e.Partition.Topic, rec, e})
	}
	return fresh
}

// check returns an ErrRecordRefused if the log has rejected this record.
func (r *Rejections) check(topic string, key, value []byte, headerCount int) error {
	for _, k := range r.known[r.hash(topic, key, value)] {
		if headerCount < k.record.HeaderCount && errors.Is(k.cause, client.ErrRecordTooLarge) {
			continue // it may fit without its trace context
		}
		if k.topic == topic && (k.record.Key == nil) == (key == nil) && bytes.Equal(k.record.Key, key) && bytes.Equal(k.record.Value, value) {
			return rejectedRow{k.cause, k.record.Reason}
		}
	}
	return nil
}

// first returns the index and the error of the first message that fails check. If all pass, it returns len(messages).
func (r *Rejections) first(topic string, messages []client.Message) (int, error) {
	if len(r.known) > 0 {
		for i, m := range messages {
			if err := r.check(topic, m.Key, m.Value, len(m.Headers)); err != nil {
				return i, err
			}
			if r.known[r.hash(topic, m.Key, m.Value)] != nil { // the message has passed check only because it has fewer headers
				messages[i].BatchHeader = nil
			}
		}
	}
	return len(messages), nil
}

// Clear forgets all records.
func (r *Rejections) Clear() { clear(r.known) }

// rejectedRecord marks a synchronous rejection as a connectors.ErrRecordRefused.
type rejectedRecord struct{ error }

func (e rejectedRecord) Unwrap() []error { return []error{connectors.ErrRecordRefused, e.error} }

// rejectedRow is the rejection of one row. It keeps the broker's reason but does not wrap its
// error, which concerned a whole batch and its transaction.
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
