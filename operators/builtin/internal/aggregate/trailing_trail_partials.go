package aggregate

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// partials is a pool of partial aggregates, each covering all functions of a computation.
// They are derived from stored state and exist only in memory.
type partials struct {
	compute *computation
	accs    []aggfunc.Accumulator
	table   *statestore.Table
	free    []statestore.Slot // empty partials
	made    uint64
	keys    statekey.Builder // sequence numbers of new partials
	part    aggfunc.Input
	pair    aggfunc.Merge
}

func (s *partials) open(scratch *statestore.View, space uint8) error {
	tables, err := scratch.Tables(space, s.compute.layout)
	if err != nil {
		return err
	}
	s.table = tables.At(0)
	s.pair = aggfunc.Merge{Into: aggfunc.Groups{Table: s.table}, From: aggfunc.Groups{Table: s.table}, Dst: make([]statestore.Slot, 1), Src: make([]statestore.Slot, 1)}
	return nil
}

// alloc appends n empty partials to dst.
func (s *partials) alloc(n int, dst []statestore.Slot) ([]statestore.Slot, error) {
	reused := min(n, len(s.free))
	dst = append(dst, s.free[len(s.free)-reused:]...)
	s.free = s.free[:len(s.free)-reused]
	if n -= reused; n == 0 {
		return dst, nil
	}
	s.keys.Reset()
	var key [8]byte
	for range n {
		s.made++
		s.keys.Add(0, binary.BigEndian.AppendUint64(key[:0], s.made), nil)
	}
	slots, err := s.keys.Upsert(s.table)
	return append(dst, slots...), err
}

// allocOne returns an empty partial.
func (s *partials) allocOne() (statestore.Slot, error) {
	if n := len(s.free); n > 0 {
		slot := s.free[n-1]
		s.free = s.free[:n-1]
		return slot, nil
	}
	slots, err := s.alloc(1, s.pair.Dst[:0])
	return slots[0], err
}

// release returns a partial to the pool. It ignores the slot 0.
func (s *partials) release(slot statestore.Slot) error {
	if slot == 0 {
		return nil
	}
	if s.hasBlobs(slot) {
		return s.table.Remove(slot) // lets the table reuse the memory of blobs
	}
	words, _ := s.words(slot)
	clear(words)
	s.free = append(s.free, slot)
	return nil
}

// hasBlobs reports whether a partial has variable-length state, such as a list.
func (s *partials) hasBlobs(slot statestore.Slot) bool {
	_, texts := s.words(slot)
	for _, ref := range texts {
		if ref != 0 {
			return true
		}
	}
	return false
}

// words returns a partial's plain words and its blob references.
func (s *partials) words(slot statestore.Slot) (words, texts []uint64) {
	l := s.compute.layout
	all := s.table.Words()[slot:][:l.Words]
	return all[:l.Words-l.Blobs], all[l.Words-l.Blobs:]
}

// lift creates one partial for each of the given rows of a batch; values holds the programs' results.
func (s *partials) lift(b *columnar.Batch, rows []int32, values []arrow.Array, dst []statestore.Slot) ([]statestore.Slot, error) {
	dst, err := s.alloc(len(rows), dst)
	if err != nil {
		return dst, err
	}
	return dst, s.add(b, rows, values, dst)
}

// add adds rows of a batch, each to its partial in slots.
func (s *partials) add(b *columnar.Batch, rows []int32, values []arrow.Array, slots []statestore.Slot) error {
	p := &s.part
	p.Table = s.table
	p.Batch = b
	p.Keys = b.Keys
	p.Rows = rows
	p.Slots = slots
	return s.compute.addTo(s.accs, p, values)
}

// copyOf returns a copy of a partial.
func (s *partials) copyOf(from statestore.Slot) (statestore.Slot, error) {
	to, err := s.allocOne()
	if err != nil {
		return 0, err
	}
	words, texts := s.words(from)
	have, _ := s.words(to)
	copy(have, words)
	for i, ref := range texts {
		if ref == 0 {
			continue
		}
		if err := s.table.SetBlob(to, i, s.table.Blob(from, i)); err != nil {
			return 0, err
		}
	}
	return to, nil
}

// merge merges one partial into another.
func (s *partials) merge(into, from statestore.Slot) error {
	s.pair.Dst[0], s.pair.Src[0] = into, from
	return s.compute.merge(s.accs, &s.pair)
}

// encode appends a partial's words (uvarint each), then its blobs (length plus one as
// uvarint, 0 for none, and the bytes).
func (s *partials) encode(dst []byte, slot statestore.Slot) []byte {
	words, texts := s.words(slot)
	for _, w := range words {
		dst = binary.AppendUvarint(dst, w)
	}
	for i := range texts {
		dst = appendMaybe(dst, s.table.Blob(slot, i))
	}
	return dst
}

// decode reads the output of encode into an empty partial.
func (s *partials) decode(src *unpack.Reader, slot statestore.Slot) error {
	words, texts := s.words(slot)
	for i := range words {
		words[i] = src.Uvarint()
	}
	for i := range texts {
		if text := readMaybe(src); text != nil {
			if err := s.table.SetBlob(slot, i, text); err != nil {
				return err
			}
		}
	}
	return nil
}
