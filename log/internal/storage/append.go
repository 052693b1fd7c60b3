package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Origin identifies the source of an append, which determines the checks it gets.
type Origin uint8

const (
	// Client appends one batch whose producer sequence must be the next one.
	Client Origin = iota
	// Coordinator appends markers and the records of coordinators; epochs are
	// checked, sequences are not.
	Coordinator
	// Replication appends batches that a leader has checked, keeping their offsets and epochs.
	// They may have gaps and be empty. In an empty log, the first may begin below the log start.
	Replication
	// Import appends the batches of another cluster, keeping their offsets. They may have gaps and be
	// empty, but must end within maxSpan of the log end. Producers are not checked.
	Import
)

// maxSpan is how far an offset may be above its segment's base: indexes store the difference in 32 bits.
const maxSpan = math.MaxInt32

func (o Origin) keepsOffsets() bool { return o == Replication || o == Import }

// AppendOptions configures one append.
type AppendOptions struct {
	Origin Origin
	// LeaderEpoch is stamped into the batches; Replication keeps what they carry.
	LeaderEpoch int32
	// FromZero requires an unknown producer to start at sequence 0.
	FromZero bool
	// End is the log end that an Import expects; at any other it fails with ErrOffsetOutOfRange.
	End int64
	// Header, if not nil, is the parsed header of a client's only batch and has passed
	// CheckClientHeader. Append then repeats neither step.
	Header *record.Header
	// Deferred lets a small append leave its commit round to RequestCommit, which the caller must call before it
	// waits. Otherwise a request for many logs would cost several rounds, the first with too few for the journal.
	Deferred bool
}

// Ticket is the result of an append. Acknowledge it once Durable() > LastOffset.
type Ticket struct {
	BaseOffset int64
	LastOffset int64
	// LogStart is the log start offset at the time of the append.
	LogStart int64
	// AppendTimeMs is the timestamp that the broker set, -1 if it did not.
	AppendTimeMs int64
	// Duplicate reports that the batch was appended before, at these offsets.
	// Nothing was written; acknowledge it like the first time.
	Duplicate bool
}

// appender is a log's write path. Its methods require writing, except validate and
// those that acquire it themselves.
type appender struct {
	log     *Log
	planned []plannedBatch // the append in progress
	buf     []byte         // write buffer, reused
}

// plannedBatch is a batch that has its offsets but is not written yet.
type plannedBatch struct {
	header record.Header // with its final offset and epoch
	marker record.Control
	raw    []byte // the caller's bytes
	stamp  bool   // header differs from raw's in more than offset and epoch
}

// Append writes batches at the log end and returns their offsets. It checks each batch
// (checksum, lengths, counts, size), then the producer's epoch and sequence. On error
// nothing is appended. Append neither modifies nor retains batches: base offset, leader
// epoch and log append time go into a copy of the header. A client may pass one batch, or
// several without a producer id.
//
// Append rarely waits for a sync: when it rolls a segment whose predecessor or leader epoch
// is not synced yet, or must close another log's file to stay within MaxOpenWriters.
func (l *Log) Append(batches []byte, o AppendOptions) (Ticket, error) {
	if o.Origin == Replication {
		return l.appender.replicate(batches)
	}
	var one [1]record.Header // keeps the usual case off the heap
	headers, err := l.appender.validate(one[:0], batches, o)
	if err != nil {
		return Ticket{}, l.wrapError("append to", err)
	}
	return l.appender.submit(batches, headers, o)
}

// RequestCommit starts a commit round for the deferred appends to all logs of the disk.
func (l *Log) RequestCommit() {
	if l.disk.waitsForSync() {
		l.disk.commit.notify()
	}
}

// headerLists recycles the headers of replicated appends, which have many batches.
var headerLists = sync.Pool{New: func() any { return new([]record.Header) }}

// replicate is Append for the origin Replication. It acquires the locks.
func (a *appender) replicate(batches []byte) (Ticket, error) {
	l, o := a.log, AppendOptions{Origin: Replication}
	list := headerLists.Get().(*[]record.Header)
	defer headerLists.Put(list)
	headers, err := a.validate((*list)[:0], batches, o)
	if err != nil {
		return Ticket{}, l.wrapError("append to", err)
	}
	*list = headers
	first := &headers[0]
	l.mu.Lock()
	start, horizon := l.start, l.replica.horizon
	straddles := start == l.end && first.BaseOffset < start && start <= first.LastOffset() && first.LeaderEpoch >= l.epochs.history.latest()
	l.mu.Unlock()
	if !straddles {
		return a.submitSpans(batches, headers)
	}
	// DeleteRecords has left the leader's log start inside a batch, and a segment must begin
	// at or below its first batch.
	var inherited []byte
	if len(l.Producers()) > 0 {
		inherited = l.ProducersBelow(first.BaseOffset)
	}
	if err := l.replica.RestartWith(first.BaseOffset, horizon, inherited); err != nil {
		return Ticket{}, err
	}
	t, err := a.submitSpans(batches, headers)
	if err != nil {
		return t, err
	}
	if t.LogStart, err = l.DeleteRecords(start); isTransient(err) {
		err = nil // the batches are in, and the follower adopts the start later
	}
	return t, err
}

// submitSpans submits replicated batches, one at a time if their offsets do not fit into one segment. Then
// an error leaves the earlier ones appended.
func (a *appender) submitSpans(batches []byte, headers []record.Header) (t Ticket, err error) {
	o := AppendOptions{Origin: Replication}
	if headers[len(headers)-1].LastOffset()-a.log.LogEnd() <= maxSpan {
		return a.submit(batches, headers, o)
	}
	for i := range headers {
		size := headers[i].Size()
		if t, err = a.submit(batches[:size], headers[i:i+1], o); err != nil {
			return t, err
		}
		batches = batches[size:]
	}
	t.BaseOffset = headers[0].BaseOffset
	return t, nil
}

// submit appends validated batches and requests a commit round, if the policy waits for one. It
// acquires writing.
func (a *appender) submit(batches []byte, headers []record.Header, o AppendOptions) (Ticket, error) {
	l := a.log
	l.writing.lock()
	t, err := a.append(batches, headers, o)
	if err == nil && !l.disk.waitsForSync() {
		l.commit.announce()
	}
	l.writing.unlock()
	if err != nil {
		return Ticket{}, l.wrapError("append to", err)
	}
	if !t.Duplicate && l.disk.waitsForSync() && !(o.Deferred && l.disk.commit.mayDefer(l)) {
		// stage has queued the log. If a round has taken it since, queueing it again would
		// cause a round with nothing for the journal, which syncs the segment.
		l.disk.commit.notify()
	}
	return t, nil
}

// validate runs the checks that need no lock: free space and each batch by itself. It
// appends the batch headers to dst.
func (a *appender) validate(dst []record.Header, batches []byte, o AppendOptions) ([]record.Header, error) {
	if len(batches) == 0 {
		return nil, fmt.Errorf("%w: no batch", ErrInvalidRecord)
	}
	limits := record.Limits{Sparse: o.Origin.keepsOffsets()}
	if o.Origin == Client {
		limits.MaxBytes = a.log.cfg.Load().MaxBatchBytes
	}
	if err := a.log.disk.space.admit(o.Origin, len(batches)); err != nil {
		return nil, err
	}
	for rest := batches; len(rest) > 0; o.Header = nil {
		h, err := checkBatch(rest, limits, o)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = fmt.Errorf("%w: %w", record.ErrCorrupt, err)
		}
		if err == nil && o.Origin == Client {
			err = checkClientAppend(&h, len(batches))
		}
		if err != nil {
			return nil, err
		}
		dst, rest = append(dst, h), rest[h.Size():]
	}
	return dst, nil
}

// checkBatch verifies the first batch of b, skipping what o.Header vouches for.
func checkBatch(b []byte, limits record.Limits, o AppendOptions) (record.Header, error) {
	if o.Header != nil {
		return *o.Header, o.Header.CheckBatch(b, limits)
	}
	h, err := record.Check(b, limits)
	if err == nil && o.Origin == Client {
		if err := CheckClientHeader(&h); err != nil {
			return h, fmt.Errorf("%w: %w", ErrInvalidRecord, err)
		}
	}
	return h, err
}

// CheckClientHeader returns an error if no client may send a batch with this header. The
// broker calls it early, before it involves the transaction coordinator.
func CheckClientHeader(h *record.Header) error {
	switch {
	case h.Control():
		return errors.New("clients cannot write control records")
	case h.Transactional() && h.ProducerID < 0:
		return errors.New("transactional records without a producer id")
	case h.ProducerID >= 0 && h.BaseSequence < 0:
		return errors.New("an idempotent producer's batch without a sequence number")
	}
	return nil
}

// checkClientAppend applies the rules for clients that come after the checksum. total is
// the size of the whole append.
func checkClientAppend(h *record.Header, total int) error {
	switch {
	case h.AppendTime():
		return fmt.Errorf("%w: a client set the append time", ErrInvalidRecord)
	case h.ProducerID < 0:
		return nil
	case h.ProducerEpoch < 0:
		return fmt.Errorf("%w: producer %d with epoch %d and sequence %d", ErrInvalidRecord, h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	case h.Size() != total:
		return fmt.Errorf("%w: several batches of producer %d at once", ErrInvalidRecord, h.ProducerID)
	}
	return nil
}

// append plans, writes, publishes and stages validated batches.
func (a *appender) append(batches []byte, headers []record.Header, o AppendOptions) (Ticket, error) {
	defer func() { clear(a.planned) }() // it refers to the caller's bytes
	now := time.Now()
	t, done, err := a.plan(batches, headers, o, now.UnixMilli())
	if err != nil || done {
		return t, err
	}
	last := &a.planned[len(a.planned)-1].header
	if err := a.beginEpochs(); err != nil {
		return t, err
	}
	if a.mustRoll(int64(len(batches)), last.LastOffset(), now) {
		if err := a.roll(); err != nil {
			return t, err
		}
	}
	if err := a.openActive(); err != nil {
		return t, err
	}
	if err := a.write(batches, o.Origin); err != nil {
		return t, err
	}
	base := a.publish(now.UnixMilli())
	if a.log.disk.waitsForSync() {
		a.log.disk.commit.stage(a.log, a.planned, batches, o.Origin, base)
	}
	a.log.disk.space.consume(len(batches))
	a.log.disk.counters.appended.Add(int64(len(batches)))
	return t, nil
}

// plan assigns offsets and checks the producers without changing the log. done reports a
// duplicate.
func (a *appender) plan(batches []byte, headers []record.Header, o AppendOptions, nowMs int64) (t Ticket, done bool, err error) {
	appendTime := o.Origin == Client && a.log.cfg.Load().AppendTime
	a.planned = a.planned[:0]
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	if err := a.log.usable(); err != nil {
		return t, false, err
	}
	t = Ticket{LogStart: a.log.start, AppendTimeMs: -1}
	next, epoch := a.log.end, a.log.epochs.history.latest()
	if o.Origin == Import {
		if err := checkImport(headers[len(headers)-1].LastOffset(), o.End, next); err != nil {
			return t, false, err
		}
	}
	for _, h := range headers {
		p := plannedBatch{header: h, raw: batches[:h.Size()]}
		batches = batches[h.Size():]
		if !o.Origin.keepsOffsets() {
			p.header.BaseOffset = next
		}
		if o.Origin != Replication {
			p.header.LeaderEpoch = o.LeaderEpoch
		}
		if err := checkPosition(&p.header, next, epoch); err != nil {
			return t, false, err
		}
		if h.Control() && h.Count > 0 {
			if p.marker, err = record.ParseControl(p.raw); err != nil {
				return t, false, err
			}
		}
		seen, err := a.log.producers.check(&p.header, p.marker, o)
		if err != nil {
			return t, false, err
		}
		if seen != nil {
			t.BaseOffset = seen.firstOffset
			t.LastOffset = seen.offset
			t.Duplicate = true
			if appendTime {
				t.AppendTimeMs = seen.timestampMs
			}
			return t, true, nil
		}
		if appendTime {
			p.header.Attributes |= record.AttrAppendTime
			p.header.MaxTimestamp = nowMs
			p.stamp = true
			t.AppendTimeMs = nowMs
		}
		next, epoch = p.header.LastOffset()+1, p.header.LeaderEpoch
		a.planned = append(a.planned, p)
	}
	t.BaseOffset, t.LastOffset = a.planned[0].header.BaseOffset, next-1
	return t, false, nil
}

// checkImport checks that an import continues the log, and fits into a segment that begins at its end.
func checkImport(last, expected, end int64) error {
	switch {
	case expected != end:
		return fmt.Errorf("%w: the import continues at offset %d, the log ends at %d", ErrOffsetOutOfRange, expected, end)
	case last-end > maxSpan:
		return fmt.Errorf("%w: offset %d is too far beyond the log end, %d: send empty batches in between", ErrInvalidRecord, last, end)
	}
	return nil
}

// checkPosition checks that a batch's offsets and epoch can follow the log end.
func checkPosition(h *record.Header, next int64, epoch int32) error {
	switch {
	case h.BaseOffset < next:
		return fmt.Errorf("%w: batch at offset %d, the log ends at %d", ErrOffsetOutOfRange, h.BaseOffset, next)
	case h.LeaderEpoch < epoch:
		return fmt.Errorf("%w: leader epoch %d, the log has %d", ErrStaleEpoch, h.LeaderEpoch, epoch)
	case h.BaseOffset > math.MaxInt64-int64(h.LastOffsetDelta)-1:
		return fmt.Errorf("%w: offset overflow", ErrOffsetOutOfRange)
	}
	return nil
}

// beginEpochs persists any new leader epochs before the planned batches are written, as
// feature level 1 requires.
func (a *appender) beginEpochs() error {
	a.log.mu.Lock()
	was := a.log.epochs.history
	unsaved := a.log.epochs.unsaved
	end := a.log.end
	a.log.mu.Unlock()
	if !unsaved && a.log.disk.replicas.enabled.Load() {
		return nil
	}
	c := was
	for i := range a.planned {
		h := &a.planned[i].header
		c, end = c.begin(h.LeaderEpoch, end), h.LastOffset()+1
	}
	if c.latest() == was.latest() && !unsaved {
		return nil
	}
	return a.log.epochs.store(c)
}

// mustRoll reports whether the next batches need a new segment.
func (a *appender) mustRoll(sizeBytes, lastOffset int64, now time.Time) bool {
	cfg := a.log.cfg.Load()
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	s := a.log.lastSegment()
	return s.Size > 0 && (s.Size+sizeBytes > cfg.SegmentBytes ||
		lastOffset-s.Base > maxSpan ||
		now.UnixMilli()-s.FirstMs > cfg.SegmentAge.Milliseconds())
}

// publish makes the written batches visible and returns the previous log end.
func (a *appender) publish(nowMs int64) (base int64) {
	cfg := a.log.cfg.Load()
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	base = a.log.end
	s := a.log.lastSegment()
	copy(s.recent[1:], s.recent[:])
	s.recent[0] = segment.OffsetEntry{Rel: uint32(base - s.Base), Pos: uint32(s.Size)}
	for i := range a.planned {
		p := &a.planned[i]
		a.log.epochs.history = a.log.epochs.history.begin(p.header.LeaderEpoch, a.log.end)
		sparse := int64(p.header.Count) != p.header.LastOffset()+1-a.log.end
		a.log.apply(s, &p.header, p.marker, cfg.IndexInterval, nowMs)
		if sparse {
			s.trustedFrom = s.Size
		}
	}
	a.log.producers.bound(cfg.MaxProducers)
	a.log.commit.appended(a.log.end)
	return base
}
