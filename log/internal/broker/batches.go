package broker

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/record"
)

// batchRules are what a topic takes from producers, read once for all batches of a request.
type batchRules struct {
	topic     string
	maxBytes  int
	compacted bool
	times     timestampRange
}

func rulesOf(t *meta.Topic, now time.Time) batchRules {
	return batchRules{t.Name, int(t.Number("max.message.bytes")), t.Cleans("compact"), timeBounds(t, now.UnixMilli())}
}

// checkBatch checks what can be told of a producer's batch from its header and the
// topic: exactly one record batch of format 2, not too large, nothing that is not a
// client's to send; and of its records what checkRecords needs to look at. Its bytes
// (checksum, counts) and its place in the producer's sequence are checked where it is
// appended.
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
		return h, meta.Errorf(kerr.UnsupportedCompressionType, "zstd in Produce version %d; it came with 7", version)
	}
	if err := storage.CheckClientHeader(&h); err != nil {
		return h, meta.Errorf(kerr.InvalidRecord, "%v", err)
	}
	return h, checkRecords(b, &h, r)
}

// inconsistent tells a batch that contradicts itself, which its producer will send
// again as it is, from one that was damaged on the way: only that has a wrong
// checksum. Kafka gives INVALID_RECORD for the one and CORRUPT_MESSAGE, after which a
// client tries again, for the other.
func inconsistent(b []byte, h record.Header, err error) error {
	if errors.Is(err, record.ErrCorrupt) && record.Checksum(b) == h.CRC {
		return meta.Errorf(kerr.InvalidRecord, "%v", err)
	}
	return err
}
