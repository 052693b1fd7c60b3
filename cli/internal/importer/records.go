package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	// maxStep is how far one write moves a log's end. Offsets within a segment have 32 bits, so a longer gap
	// takes several empty batches.
	maxStep = math.MaxInt32
	// gapProofs is how many empty answers in a row show that compaction has removed the end of a log.
	gapProofs = 3
)

// write is the batches that continue a partition at the target, up to end.
type write struct {
	*partition
	batches []byte
	end     int64
}

// copyRecords copies partitions that have the same leaders, until each has caught up or has an error, or the
// round is over. It reports whether it has copied anything.
func (im *Importer) copyRecords(ctx context.Context, partitions []*partition) (advanced bool) {
	var buffer []byte
	for n := 0; n < fetchesPerRound && len(partitions) > 0; n++ {
		reads := make([]*read, len(partitions))
		for i, p := range partitions {
			reads[i] = &read{replica: &p.from, offset: p.position()}
		}
		var err error
		if slices.ContainsFunc(partitions, func(p *partition) bool { return p.lag() > 0 }) {
			err = im.source.fetch(ctx, client.ReadUncommitted, reads...)
		}
		var writes []write
		buffer = buffer[:0]
		for i, p := range partitions {
			w := write{p, buffer, p.to.end}
			p.from.err = err
			if err == nil {
				p.from.err = im.prepare(ctx, &w, reads[i], i == 0)
			}
			buffer, w.batches = w.batches, w.batches[len(buffer):]
			if len(w.batches) > 0 {
				writes = append(writes, w)
			}
		}
		im.produce(ctx, writes...)
		advanced = advanced || slices.ContainsFunc(writes, func(w write) bool { return w.to.err == nil })
		partitions = slices.DeleteFunc(partitions, func(p *partition) bool { return p.from.err != nil || p.to.err != nil || p.to.end >= p.from.end })
	}
	return advanced
}

// prepare adds what was read to w. Even after an error, w has the batches before it. A broker owes a batch only
// to the first partition of a fetch.
func (im *Importer) prepare(ctx context.Context, w *write, r *read, first bool) error {
	switch {
	case w.lag() == 0: // the source has deleted all its records
		return im.skipTo(ctx, w, w.from.end)
	case r.answer == nil:
		return nil
	case r.answer.ErrorCode != 0:
		return retryOn(im.source.failure(r.answer.ErrorCode, nil, "read %s", r), kerr.OffsetOutOfRange)
	case len(r.answer.RecordBatches) == 0 && first:
		if err := im.source.proveGap(ctx, r, w.from.end, w.topic.compacted()); err != nil {
			return err
		}
		return im.skipTo(ctx, w, w.from.end)
	}
	for rest := r.answer.RecordBatches; len(rest) > 0; {
		h, err := record.Check(rest, record.Limits{Sparse: true}) // before a new checksum hides any damage
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return fmt.Errorf("%s cannot be imported beyond offset %d: %w; delete these records at the source, or leave the topic out", r, max(w.end, r.offset), err)
		case h.BaseOffset < w.end:
			return fmt.Errorf("%s ends at offset %d at the target, inside a batch of the source, so the source has replaced records: %s", r, w.end, importAgain)
		case h.LastOffset()-w.to.end > maxStep && w.end > w.to.end:
			return nil
		case h.BaseOffset > w.end && (w.end < w.from.start || h.LastOffset()-w.end > maxStep):
			return im.skipTo(ctx, w, h.BaseOffset)
		}
		w.add(rest[:h.Size()], h)
		rest = rest[h.Size():]
	}
	return nil
}

// proveGap returns nil if a partition has no batch from r's offset to end, and otherwise a transient error. A broker
// also answers with nothing while it waits for its tier, but no compacted topic has one.
func (s *side) proveGap(ctx context.Context, r *read, end int64, compacted bool) error {
	for range gapProofs {
		again := &read{replica: r.replica, offset: r.offset}
		if compacted {
			if err := s.fetch(ctx, client.ReadUncommitted, again); err != nil {
				return err
			}
		}
		if a := again.answer; a == nil || a.ErrorCode != 0 || len(a.RecordBatches) > 0 || a.HighWatermark < end {
			return fmt.Errorf("the %s has sent no records of %s at offset %d (%w)", s.name, r, r.offset, client.ErrRetriable)
		}
	}
	return nil
}

// skipTo moves w's end toward an offset, over records that the source no longer has.
func (im *Importer) skipTo(ctx context.Context, w *write, offset int64) error {
	// The markers of open transactions may be among the deleted records. All that they decide is deleted too.
	if w.end > 0 && w.end < w.from.start {
		if err := im.abortOpen(ctx, w, min(offset, w.from.start)); err != nil {
			return err
		}
	}
	if w.end < offset {
		h := record.Plain()
		h.Magic = record.Magic
		h.BaseOffset = min(offset-1, w.to.end+maxStep)
		h.MaxTimestamp = -1
		w.add(record.Envelope(h), h)
	}
	return nil
}

// abortOpen adds a marker for each transaction that is open at the target, at offsets below limit.
func (im *Importer) abortOpen(ctx context.Context, w *write, limit int64) error {
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: w.to.Topic, Partitions: []int32{w.to.Partition}}}}
	resp, err := req.RequestWith(ctx, im.target.Broker(im.target.leader(&w.to)))
	if err != nil {
		return err
	}
	answer := resp.Topics[0].Partitions[0]
	for _, p := range answer.ActiveProducers {
		if p.CurrentTxnStartOffset >= 0 && w.end < limit {
			marker := record.ControlBatch(record.Control{Marker: record.Abort}, p.ProducerID, int16(p.ProducerEpoch), p.LastTimestamp)
			record.SetBaseOffset(marker, w.end)
			w.batches = append(w.batches, marker...)
			w.end++
		}
	}
	return im.target.failure(answer.ErrorCode, answer.ErrorMessage, "list the producers of %s", &w.to)
}

// add appends a batch, with a producer ID that no producer of the target can have.
func (w *write) add(batch []byte, h record.Header) {
	w.batches = append(w.batches, batch...)
	w.end = h.LastOffset() + 1
	if h.ProducerID < 0 {
		return
	}
	added := w.batches[len(w.batches)-len(batch):]
	h.ProducerID |= clusterapi.ImportedProducer
	h.Put(added)
	h.CRC = record.Checksum(added)
	h.Put(added)
}

// produce sends writes that have one leader, and sets each partition's end or error at the target.
func (im *Importer) produce(ctx context.Context, writes ...write) {
	if len(writes) == 0 {
		return
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: changeTimeoutMs}
	for _, w := range writes {
		p := kmsg.ProduceRequestTopicPartition{Partition: w.to.Partition, Records: w.batches}
		clusterapi.Put(&p.UnknownTags, clusterapi.ImportRequest{End: w.to.end})
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: w.to.Topic, TopicID: w.to.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{p}})
	}
	resp, err := req.RequestWith(ctx, im.target.Broker(im.target.leader(&writes[0].to)))
	for i, w := range writes {
		w.to.err = err
		if err == nil {
			p := resp.Topics[i].Partitions[0] // a node answers in the request's order
			w.to.err = retryOn(im.target.failure(p.ErrorCode, p.ErrorMessage, "write %s", &w.to), kerr.OffsetOutOfRange, kerr.PolicyViolation)
		}
		if w.to.err == nil {
			im.advance(w.partition, w.end, len(w.batches))
		}
	}
}
