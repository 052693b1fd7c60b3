package intake

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	// The most bytes that a record batch adds to a record, and to each of the record's headers.
	recordOverhead = 32
	headerOverhead = 10
	// scanBytes is the size of a scan's fetches.
	scanBytes = 64 << 10
	// shownBytes is how much of an oversized record is kept for its error row.
	shownBytes = 1 << 10
)

// producer is a client.Producer or a client.TxnProducer.
type producer interface {
	Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...client.Header) error
	Flush(context.Context) error
	Written(client.TopicPartition) int64
	Close() error
}

// encoder writes records in the form that internal/contract/connector/intake.go defines.
type encoder struct {
	producer
	topic   string
	key     []byte
	headers []client.Header
}

// add appends records. A record that is too large for the topic becomes an error row.
func (e *encoder) add(records []connectors.IntakeRecord) error {
	now := time.Now().UnixMilli()
	for i := range records {
		r := &records[i]
		err := e.addOne(r, now)
		if errors.Is(err, client.ErrRecordTooLarge) {
			err = e.addOne(&connectors.IntakeRecord{Value: r.Value[:min(len(r.Value), shownBytes)], Fault: err}, now)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (e *encoder) addOne(r *connectors.IntakeRecord, timestampMs int64) error {
	e.headers = e.headers[:0]
	for _, p := range r.Parts {
		e.headers = append(e.headers, client.Header{Key: p.Name, Value: p.Value})
	}
	var key []byte
	switch {
	case r.Fault != nil:
		key = []byte(connector.IntakeFaultPrefix + r.Fault.Error())
	case len(r.Head) > 0:
		e.key = append(append(e.key[:0], connector.IntakeHeadPrefix...), r.Head...)
		key = e.key
	}
	return e.Append(e.topic, 0, timestampMs, key, r.Value, e.headers...)
}

// end returns the offset after the last record that the log has acknowledged.
func (e *encoder) end() int64 { return e.Written(client.TopicPartition{Topic: e.topic}) }

// sizeOf returns the most bytes that records take in a batch.
func sizeOf(records []connectors.IntakeRecord) (size int64) {
	for i := range records {
		r := &records[i]
		size += int64(recordOverhead + len(r.Head) + len(r.Value))
		for _, p := range r.Parts {
			size += int64(headerOverhead + len(p.Name) + len(p.Value))
		}
	}
	return size
}

// storedSize is sizeOf for a record of the log.
func storedSize(r *record.Record) int64 {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for h := r.Headers(); h.Next(); {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return int64(size)
}

// extent returns an intake's first offset and its end.
func extent(ctx context.Context, c *client.Client, topic string, until client.OffsetSpec) (start, end int64, err error) {
	tp := client.TopicPartition{Topic: topic}
	starts, ends, err := logrange.Bounds(ctx, c, until, tp)
	return starts[tp], ends[tp], err
}

// scan calls do for the committed records at the offsets [from, to), until it returns false.
func scan(ctx context.Context, c *client.Client, topic string, from, to int64, do func(*record.Record) bool) error {
	o := client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: scanBytes, BufferBytes: scanBytes}
	reader, errEnough := logrange.Reader{Client: c, Options: o, End: logrange.StopAtEnd}, errors.New("enough records")
	err := reader.ReadPartition(ctx, client.TopicPartition{Topic: topic}, from, to, func(r *client.Records) error {
		if !do(&r.Record) {
			return errEnough
		}
		return nil
	})
	if err == errEnough {
		return nil
	}
	return err
}
