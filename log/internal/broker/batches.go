package broker

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/record"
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
	case h.Codec() == record.Zstd && version < 7:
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
