package client

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
)

// split cuts a response's record data into batches, validates each and keeps the
// visible ones. f.Next advances past all of them. If f.unverified is set, it leaves most checksums to Cursor.verify.
//
// The first batch may start below the position (brokers send whole batches), the last may be
// truncated, and compaction or removed markers may leave gaps. Batches before a corrupt one are
// delivered first; the next response then starts with it, so the error names its offset.
func (f *Fetched) split(data []byte, aborted *abortedFilter) error {
	for len(data) > 0 {
		batch, rest, err := record.Split(data)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		var h record.Header
		if err == nil {
			h, err = record.ParseHeader(batch)
		}
		// Cursor.verify sees only the batches that are kept, and damage must not make one look like any other.
		kept := aborted == nil && !h.Control() && h.Count > 0 && h.LastOffset() >= f.From
		if err == nil && !(kept && f.unverified && h.CheckCounts() == nil) {
			err = h.CheckBatch(batch, record.Limits{Sparse: true})
		}
		if err != nil && f.Next > f.From {
			return nil
		}
		if err != nil {
			return err
		}
		data = rest
		if h.LastOffset() < f.From {
			continue
		}
		drop, err := aborted.drops(h, batch)
		if err != nil {
			return err
		}
		if h.BaseOffset > f.Next || !drop && !h.Control() && h.Count <= h.LastOffsetDelta {
			f.HasHoles = true
		}
		f.Next = max(f.Next, h.LastOffset()+1)
		if !drop && !h.Control() && h.Count > 0 {
			f.Batches = append(f.Batches, batch)
		}
	}
	return nil
}

// verify checks the checksums of a result that was just taken. The reader does that, since one fetch loop serves many.
// If a batch is damaged, the result becomes empty, and the loop fetches and checks it again. got can be nil.
func (c *Cursor) verify(got *Fetched) *Fetched {
	if got == nil || !got.unverified || !slices.ContainsFunc(got.Batches, damagedBatch) {
		return got
	}
	got.Release()
	got.Next, got.AtEnd = got.From, false
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	c.suspect = true
	if errors.Is(c.err, record.ErrCorrupt) { // it is about a later offset
		c.err = nil
	}
	c.seek(got.From)
	return got
}

func damagedBatch(batch []byte) bool {
	_, err := record.Check(batch, record.Limits{Sparse: true})
	return err != nil
}

// abortedFilter decides which batches of a response belong to aborted
// transactions. The response lists (producer, first offset) of every aborted
// transaction that overlaps it; a transaction ends at its producer's marker. nil
// drops nothing.
type abortedFilter struct {
	pending []kmsg.FetchResponseTopicPartitionAbortedTransaction // by first offset
	open    map[int64]bool                                       // producers in an aborted transaction
}

func newAbortedFilter(list []kmsg.FetchResponseTopicPartitionAbortedTransaction) *abortedFilter {
	a := &abortedFilter{pending: slices.Clone(list), open: map[int64]bool{}}
	slices.SortFunc(a.pending, func(x, y kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(x.FirstOffset, y.FirstOffset)
	})
	return a
}

func (a *abortedFilter) drops(h record.Header, batch []byte) (bool, error) {
	if a == nil || !h.Transactional() {
		return false, nil
	}
	for len(a.pending) > 0 && a.pending[0].FirstOffset <= h.LastOffset() {
		a.open[a.pending[0].ProducerID] = true
		a.pending = a.pending[1:]
	}
	if !h.Control() {
		return a.open[h.ProducerID], nil
	}
	if a.open[h.ProducerID] && h.Count > 0 {
		marker, err := record.ParseControl(batch)
		if err != nil {
			return false, fmt.Errorf("transaction marker at offset %d: %w", h.BaseOffset, err)
		}
		if marker.Marker == record.Abort {
			delete(a.open, h.ProducerID)
		}
	}
	return true, nil
}
