package broker

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// batchRules are a topic's constraints on produced batches, read once per request.
type batchRules struct {
	topic     string
	maxBytes  int
	compacted bool
	times     timestampRange
}

func rulesOf(t *meta.Topic, now time.Time) batchRules {
	return batchRules{t.Name, int(t.Number("max.message.bytes")), t.Cleans("compact"), timeBounds(t, now.UnixMilli())}
}

// checkBatch verifies that b is exactly one batch of format 2, within the topic's size
// limit and legal for a client, then calls checkRecords. The append verifies the checksum,
// the counts and the producer's sequence.
func checkBatch(b []byte, r *batchRules, version int16) (record.Header, error) {
	if len(b) > r.maxBytes {
		return record.Header{}, meta.Errorf(kerr.MessageTooLarge,
			"the batch has %d bytes, topic %q takes %d (max.message.bytes)", len(b), r.topic, r.maxBytes)
	}
	h, err := record.ParseHeader(b)
	switch {
	case errors.Is(err, record.ErrMagic):
		return h, meta.Errorf(kerr.UnsupportedForMessageFormat, "%v", err)
	case err != nil:
		return h, meta.Errorf(kerr.CorruptMessage, "%v", err)
	case h.Size() != len(b):
		return h, meta.Errorf(kerr.InvalidRecord, "there must be exactly one record batch for each partition; this one says %d bytes of %d", h.Size(), len(b))
	case h.Codec() == record.Zstd && version < 7 && !h.Control():
		return h, meta.Errorf(kerr.UnsupportedCompressionType, "zstd requires Produce version 7, not %d", version)
	}
	if err := storage.CheckClientHeader(&h); err != nil {
		return h, meta.Errorf(kerr.InvalidRecord, "%v", err)
	}
	return h, checkRecords(b, &h, r)
}

// inconsistent maps a corrupt batch with a valid checksum to INVALID_RECORD, because a
// retry would send the same bytes. As in Kafka, only a batch damaged in transit gets the
// retriable CORRUPT_MESSAGE.
func inconsistent(b []byte, h record.Header, err error) error {
	if errors.Is(err, record.ErrCorrupt) && record.Checksum(b) == h.CRC {
		return meta.Errorf(kerr.InvalidRecord, "%v", err)
	}
	return err
}

// maxReportedRecords bounds the record errors reported for one batch.
const maxReportedRecords = 100

// badRecords is a batch error that lists the offending records (KIP-467).
type badRecords struct {
	code    *kerr.Error
	reason  string
	records []kmsg.ProduceResponseTopicPartitionErrorRecord
}

func (b *badRecords) Error() string { return b.reason }
func (b *badRecords) Unwrap() error { return b.code }

// add reports the record at an index of the batch.
func (b *badRecords) add(code *kerr.Error, index int32, reason string) {
	// INVALID_TIMESTAMP takes precedence as the batch's error, as in Kafka.
	if b.code != kerr.InvalidTimestamp {
		b.code, b.reason = code, reason
	}
	if len(b.records) < maxReportedRecords {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = index, &reason
		b.records = append(b.records, e)
	}
}

// timestampRange holds the timestamps that a topic accepts (KIP-937), besides noTime.
type timestampRange struct{ earliest, latest, now int64 }

const noTime = -1

func timeBounds(t *meta.Topic, nowMs int64) timestampRange {
	if t.LogAppendTime() {
		return timestampRange{math.MinInt64, math.MaxInt64, nowMs}
	}
	before, after := t.Number("message.timestamp.before.max.ms"), t.Number("message.timestamp.after.max.ms")
	b := timestampRange{nowMs - before, math.MaxInt64, nowMs} // nowMs is positive: this cannot overflow
	if after < math.MaxInt64-nowMs {
		b.latest = nowMs + after
	}
	return b
}

// limited reports whether there is an earliest timestamp: by default there is none.
func (b timestampRange) limited() bool { return b.earliest > 0 }

func (b timestampRange) admit(ms int64) bool {
	return ms == noTime || b.earliest <= ms && ms <= b.latest
}

// explain says why a timestamp is not admitted.
func (b timestampRange) explain(ms int64) string {
	text := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	side, limit := "ahead of", fmt.Sprint("after.max.ms=", b.latest-b.now)
	if ms < b.earliest {
		side, limit = "behind", fmt.Sprint("before.max.ms=", b.now-b.earliest)
	}
	return fmt.Sprintf("timestamp %s is further %s the broker's clock, %s, than message.timestamp.%s allows", text(ms), side, text(b.now), limit)
}

// checkRecords verifies that records have keys if the topic is compacted, and that their
// timestamps are in range. Unlike Kafka it decompresses a batch only if the header cannot
// decide; with default configs it can.
func checkRecords(b []byte, h *record.Header, topic *batchRules) error {
	times, compacted := topic.times, topic.compacted
	if !compacted && !times.limited() && times.admit(h.MaxTimestamp) {
		return nil
	}
	var bad badRecords
	i := int32(0)
	err := record.Each(b, func(rec *record.Record) bool {
		if compacted && rec.Key == nil {
			bad.add(kerr.InvalidRecord, i, "a compacted topic rejects records without a key")
		}
		if !times.admit(rec.Timestamp) {
			bad.add(kerr.InvalidTimestamp, i, times.explain(rec.Timestamp))
		}
		i++
		return true
	})
	switch {
	case err != nil:
		return meta.Errorf(kerr.InvalidRecord, "%v", err)
	case bad.code != nil:
		return &bad
	case !times.admit(h.MaxTimestamp):
		return meta.Errorf(kerr.InvalidTimestamp, "the batch's max timestamp %d matches none of its records", h.MaxTimestamp)
	}
	return nil
}
