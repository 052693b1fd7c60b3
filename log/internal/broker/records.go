package broker

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/record"
)

// maxReportedRecords bounds the records that one answer complains about.
const maxReportedRecords = 100

// badRecords is the refusal of a batch because of some of its records (KIP-467).
type badRecords struct {
	code    *kerr.Error
	reason  string
	records []kmsg.ProduceResponseTopicPartitionErrorRecord
}

func (b *badRecords) Error() string { return b.reason }
func (b *badRecords) Unwrap() error { return b.code }

// add complains about a record, by its number in the batch.
func (b *badRecords) add(code *kerr.Error, index int32, reason string) {
	// One bad timestamp makes the whole batch's error that of timestamps, as in Kafka.
	if b.code != kerr.InvalidTimestamp {
		b.code, b.reason = code, reason
	}
	if len(b.records) < maxReportedRecords {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = index, &reason
		b.records = append(b.records, e)
	}
}

// timestampRange are the timestamps that a topic takes from producers (KIP-937), and noTime
// one that says nothing.
type timestampRange struct{ earliest, latest int64 }

const noTime = -1

func timeBounds(t *meta.Topic, nowMs int64) timestampRange {
	if t.LogAppendTime() {
		return timestampRange{math.MinInt64, math.MaxInt64}
	}
	before, after := t.Number("message.timestamp.before.max.ms"), t.Number("message.timestamp.after.max.ms")
	b := timestampRange{nowMs - before, math.MaxInt64} // nowMs is positive: this cannot overflow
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

// checkRecords looks at the records themselves where the header cannot tell: whether
// each has a key, in a compacted topic, since compaction would have nothing to keep it
// by; and whether their timestamps are within the topic's bounds. Kafka decompresses
// every batch for more checks. Here that is done only if the topic has one of these
// rules that the header does not settle, which by default it has not.
func checkRecords(b []byte, h *record.Header, topic *batchRules) error {
	times, compacted := topic.times, topic.compacted
	if !compacted && !times.limited() && times.admit(h.MaxTimestamp) {
		return nil
	}
	var bad badRecords
	i := int32(0)
	err := record.Each(b, func(rec *record.Record) bool {
		if compacted && rec.Key == nil {
			bad.add(kerr.InvalidRecord, i, "a compacted topic takes no record without a key")
		}
		if !times.admit(rec.Timestamp) {
			bad.add(kerr.InvalidTimestamp, i, fmt.Sprintf("timestamp %d is not between %d and %d", rec.Timestamp, times.earliest, times.latest))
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
		return meta.Errorf(kerr.InvalidTimestamp, "the batch says that its latest timestamp is %d, which none of its records has", h.MaxTimestamp)
	}
	return nil
}
