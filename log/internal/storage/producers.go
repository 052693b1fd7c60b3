package storage

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// batchesKept is the number of recent batches kept per producer, so that a retry gets the
// original result. Kafka clients keep at most five in flight.
const batchesKept = 5

// ProducerState describes a producer of a partition.
type ProducerState struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32 // -1 if none in this epoch
	LastTimestampMs  int64
	CoordinatorEpoch int32 // -1 if none
	// TxnFirstOffset is where its open transaction begins, -1 if none is open.
	TxnFirstOffset int64
}

// seenBatch is one batch of an idempotent producer.
type seenBatch struct {
	firstSeq, lastSeq   int32
	firstOffset, offset int64 // of the first and last record
	timestampMs         int64 // the highest
}

// producer is a partition's state for one producer id.
type producer struct {
	epoch       int16
	coordinator int32 // epoch of the transaction coordinator that wrote the last marker, or -1
	txnFirst    int64 // first offset of the open transaction, or -1
	timestampMs int64 // highest of the last batch
	touchedMs   int64 // the broker's clock at the last append
	written     int64 // last offset of its last batch or marker; not saved, so 0 in recovered state
	n           int8
	batches     [batchesKept]seenBatch // the first n, oldest first
}

func (p *producer) last() *seenBatch {
	if p.n == 0 {
		return nil
	}
	return &p.batches[p.n-1]
}

func (p *producer) lastSequence() int32 {
	if b := p.last(); b != nil {
		return b.lastSeq
	}
	return -1
}

func (p *producer) remember(b seenBatch) {
	if p.n == batchesKept {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = b
	p.n++
}

// producerTable is the state of all producers of a log, a pure function of the
// batches in it. Rules, as Kafka's (KIP-98, KIP-360):
//
//  1. A batch with an older epoch is rejected. A newer epoch restarts at sequence 0.
//  2. Within an epoch, sequences are consecutive and wrap after MaxInt32. A batch that
//     matches one of the last five is a duplicate.
//  3. An unknown producer may start at any sequence, since its state may have expired.
//     Version 2 transactions (FromZero) always start at 0, so a batch that overtook the
//     first is rejected and retried.
//  4. A transactional batch opens a transaction at its first offset; a marker
//     closes it. Markers also raise the epoch (KIP-890).
//  5. Only client batches have their sequences checked. A follower applies whatever the
//     leader accepted.
type producerTable struct {
	byID map[int64]*producer
}

func newProducerTable() producerTable { return producerTable{byID: map[int64]*producer{}} }

// check validates a batch without changing state. For a duplicate it returns the original.
func (t *producerTable) check(h *record.Header, marker record.Control, o AppendOptions) (duplicate *seenBatch, err error) {
	p := t.byID[h.ProducerID]
	if h.ProducerID < 0 || o.Origin.keepsOffsets() {
		return nil, nil
	}
	if p == nil {
		if o.FromZero && h.BaseSequence != 0 {
			return nil, fmt.Errorf("%w: new producer %d sent sequence %d, expected 0", ErrOutOfOrderSequence, h.ProducerID, h.BaseSequence)
		}
		return nil, nil
	}
	if h.ProducerEpoch < p.epoch {
		return nil, fmt.Errorf("%w: producer %d has epoch %d, the batch %d",
			ErrInvalidProducerEpoch, h.ProducerID, p.epoch, h.ProducerEpoch)
	}
	if h.Control() {
		if marker.CoordinatorEpoch < p.coordinator {
			return nil, fmt.Errorf("%w: producer %d was last written to by coordinator epoch %d, the marker has %d",
				ErrCoordinatorFenced, h.ProducerID, p.coordinator, marker.CoordinatorEpoch)
		}
		return nil, nil
	}
	if o.Origin == Client {
		if duplicate, err = p.sequence(h); duplicate != nil || err != nil {
			return duplicate, err
		}
	}
	if p.txnFirst >= 0 && !h.Transactional() {
		return nil, fmt.Errorf("%w: producer %d, since offset %d", ErrInvalidTxnState, h.ProducerID, p.txnFirst)
	}
	return nil, nil
}

// sequence checks rule 2.
func (p *producer) sequence(h *record.Header) (*seenBatch, error) {
	want := int32(0)
	if h.ProducerEpoch == p.epoch {
		for i := range p.batches[:p.n] {
			b := &p.batches[i]
			if b.firstSeq == h.BaseSequence && b.lastSeq == h.LastSequence() {
				return b, nil
			}
		}
		if last := p.last(); last != nil {
			want = record.NextSequence(last.lastSeq, 1)
		}
	}
	if h.BaseSequence != want {
		return nil, fmt.Errorf("%w: producer %d epoch %d sent sequence %d, expected %d",
			ErrOutOfOrderSequence, h.ProducerID, h.ProducerEpoch, h.BaseSequence, want)
	}
	return nil, nil
}

// apply updates the state with a batch at its final offset. ended is the first offset of
// the transaction that a marker closed, or -1.
func (t *producerTable) apply(h *record.Header, marker record.Control, nowMs int64) (opened bool, ended int64) {
	if h.ProducerID < 0 {
		return false, -1
	}
	p := t.byID[h.ProducerID]
	if p == nil {
		p = &producer{epoch: h.ProducerEpoch, coordinator: -1, txnFirst: -1}
		t.byID[h.ProducerID] = p
	}
	if h.ProducerEpoch != p.epoch {
		p.epoch, p.n = h.ProducerEpoch, 0
	}
	p.timestampMs = h.MaxTimestamp
	p.touchedMs = nowMs
	p.written = h.LastOffset()
	if h.Control() {
		ended, p.txnFirst = p.txnFirst, -1
		p.coordinator = max(p.coordinator, marker.CoordinatorEpoch)
		return false, ended
	}
	if h.BaseSequence >= 0 {
		p.remember(seenBatch{h.BaseSequence, h.LastSequence(), h.BaseOffset, h.LastOffset(), h.MaxTimestamp})
	}
	if h.Transactional() && p.txnFirst < 0 {
		p.txnFirst = h.BaseOffset
		return true, -1
	}
	return false, -1
}

// expire drops producers that have been idle since beforeMs and have no open transaction,
// then enforces limit.
func (t *producerTable) expire(beforeMs int64, limit int) {
	maps.DeleteFunc(t.byID, func(_ int64, p *producer) bool { return p.txnFirst < 0 && p.touchedMs < beforeMs })
	t.bound(limit)
}

// bound evicts the least recently active producers above limit, plus a sixteenth to
// amortize the cost.
func (t *producerTable) bound(limit int) {
	if len(t.byID) <= limit {
		return
	}
	ids := make([]int64, 0, len(t.byID))
	for id, p := range t.byID {
		if p.txnFirst < 0 {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b int64) int {
		return cmp.Or(cmp.Compare(t.byID[a].touchedMs, t.byID[b].touchedMs), cmp.Compare(a, b))
	})
	for _, id := range ids[:min(len(ids), len(t.byID)-limit+limit/16)] {
		delete(t.byID, id)
	}
}

// below returns a copy without the batches from offset on. That is less than the state at offset,
// but enough: a producer sends none but its last batches again, and a transaction that has since
// ended needs no more than its marker.
func (t *producerTable) below(offset int64) producerTable {
	kept := producerTable{byID: make(map[int64]*producer, len(t.byID))}
	for id, was := range t.byID {
		p := new(*was)
		for p.n > 0 && p.last().offset >= offset {
			p.n--
		}
		if next := was.batches[0].firstSeq; p.n == 0 && was.n > 0 && next > 0 {
			p.remember(seenBatch{firstSeq: -1, lastSeq: next - 1}) // matches no batch, but keeps the order
		}
		if p.txnFirst >= offset {
			p.txnFirst = -1
		}
		kept.byID[id] = p
	}
	return kept
}

func (t *producerTable) ids() []int64 { return slices.Sorted(maps.Keys(t.byID)) }

// state returns the exported form of p.
func (p *producer) state(id int64) ProducerState {
	return ProducerState{
		ProducerID: id, Epoch: p.epoch, LastSequence: p.lastSequence(), LastTimestampMs: p.timestampMs,
		CoordinatorEpoch: p.coordinator, TxnFirstOffset: p.txnFirst,
	}
}

const (
	producerBytes = 8 + 2 + 4 + 8 + 8 + 8 + 1
	seenBytes     = 4 + 4 + 8 + 8 + 8
)

// encode returns the payload of a .snapshot file: the state before the record at offset.
//
//	offset  int64
//	count   uint32
//	count times: producer id int64, epoch int16, coordinator epoch int32,
//	  first offset of the open transaction int64, timestamp int64, touched int64,
//	  batches uint8, and each: first sequence int32, last sequence int32,
//	  first offset int64, last offset int64, timestamp int64
func (t *producerTable) encode(offset int64) []byte {
	b := make([]byte, 0, 12+len(t.byID)*(producerBytes+seenBytes))
	b = binary.BigEndian.AppendUint64(b, uint64(offset))
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.byID)))
	for _, id := range t.ids() {
		p := t.byID[id]
		b = binary.BigEndian.AppendUint64(b, uint64(id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(p.coordinator))
		b = binary.BigEndian.AppendUint64(b, uint64(p.txnFirst))
		b = binary.BigEndian.AppendUint64(b, uint64(p.timestampMs))
		b = binary.BigEndian.AppendUint64(b, uint64(p.touchedMs))
		b = append(b, byte(p.n))
		for _, s := range p.batches[:p.n] {
			b = binary.BigEndian.AppendUint32(b, uint32(s.firstSeq))
			b = binary.BigEndian.AppendUint32(b, uint32(s.lastSeq))
			b = binary.BigEndian.AppendUint64(b, uint64(s.firstOffset))
			b = binary.BigEndian.AppendUint64(b, uint64(s.offset))
			b = binary.BigEndian.AppendUint64(b, uint64(s.timestampMs))
		}
	}
	return b
}

func decodeProducers(payload []byte) (t producerTable, offset int64, err error) {
	d := segment.Decoder{Rest: payload}
	offset = d.Int64()
	n := d.Count(producerBytes)
	t = producerTable{byID: make(map[int64]*producer, n)}
	for range n {
		id := d.Int64()
		p := &producer{epoch: d.Int16(), coordinator: d.Int32(), txnFirst: d.Int64(), timestampMs: d.Int64(), touchedMs: d.Int64()}
		kept := d.Uint8()
		if kept > batchesKept || id < 0 || d.Err != nil {
			return t, 0, cmp.Or(d.Err, segment.ErrDamaged)
		}
		for range kept {
			p.remember(seenBatch{d.Int32(), d.Int32(), d.Int64(), d.Int64(), d.Int64()})
		}
		t.byID[id] = p
	}
	if len(t.byID) != n {
		return t, 0, segment.ErrDamaged
	}
	return t, offset, d.Finish()
}

// unstableTxn is a transaction hidden from read_committed consumers: it is open, or its
// marker is not yet below the high watermark.
type unstableTxn struct {
	producerID int64
	first      int64 // offset of its first record
	marker     int64 // offset of its marker, -1 while open
}

// txnTable lists a log's unstable transactions by first offset, the order in which they
// open. A marker counts only below the high watermark, since above it it can still be
// lost.
type txnTable struct{ list []unstableTxn }

func (t *txnTable) open(producerID, first int64) {
	t.list = append(t.list, unstableTxn{producerID, first, -1})
}

// close ends a transaction and returns the new last stable offset: the start of the
// oldest open transaction, or the offset after the marker.
func (t *txnTable) close(first, marker int64) (stable int64) {
	stable = marker + 1
	for i := range t.list {
		if t.list[i].first == first {
			t.list[i].marker = marker
		}
		if t.list[i].marker < 0 {
			stable = min(stable, t.list[i].first)
		}
	}
	return stable
}

// lastStable returns the last stable offset for a high watermark, and drops the
// transactions that have become stable.
func (t *txnTable) lastStable(highWatermark int64) int64 {
	t.list = slices.DeleteFunc(t.list, func(u unstableTxn) bool { return u.marker >= 0 && u.marker < highWatermark })
	if len(t.list) > 0 {
		return min(highWatermark, t.list[0].first)
	}
	return highWatermark
}

// fromProducers rebuilds the open transactions of a snapshot.
func (t *txnTable) fromProducers(p producerTable) {
	t.list = t.list[:0]
	for id, s := range p.byID {
		if s.txnFirst >= 0 {
			t.list = append(t.list, unstableTxn{id, s.txnFirst, -1})
		}
	}
	slices.SortFunc(t.list, func(a, b unstableTxn) int { return int(a.first - b.first) })
}

// logState is the state that results from applying a log's batches in order.
type logState struct {
	end       int64
	producers producerTable
	txns      txnTable
}

// newLogState returns the state at offset end, given the producers there.
func newLogState(end int64, p producerTable) logState {
	st := logState{end: end, producers: p}
	st.txns.fromProducers(p)
	return st
}

// apply updates the state and the segment's index with a batch just written to, or
// recovered from, the segment's end. On an open log it requires mu.
func (st *logState) apply(s *logSegment, h *record.Header, marker record.Control, indexInterval, nowMs int64) {
	s.index.Add(h, s.Base, s.Size, indexInterval)
	s.Add(h.LastOffset()+1, int64(h.Size()), s.index.MaxMs, nowMs)
	st.end = h.LastOffset() + 1
	opened, ended := st.producers.apply(h, marker, nowMs)
	if opened {
		st.txns.open(h.ProducerID, h.BaseOffset)
	}
	if ended < 0 {
		return
	}
	stable := st.txns.close(ended, h.BaseOffset)
	if marker.Marker == record.Abort {
		s.index.Aborted = append(s.index.Aborted, segment.AbortedEntry{ProducerID: h.ProducerID, First: ended, Marker: h.BaseOffset, Stable: stable})
		s.Aborted++
	}
}
