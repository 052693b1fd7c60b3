package spill

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
)

// entryBytes is the size of an entry.
const entryBytes = 32

// ErrTooLarge means that a Sorter would exceed its FileBytes.
var ErrTooLarge = errors.New("the sorted runs exceed their limit")

// Limits bound a Sorter.
type Limits struct {
	Records     int64 // how many of the first records are needed; at least 1
	MemoryBytes int64 // of a run; well below 4 GiB
	FileBytes   int64 // of all runs; 0 for no limit
}

// Sorter sorts any number of records in bounded memory. Records with equal keys keep their order.
//
// With a limit it keeps only the best records so far, and refuses the others by their key. What does not fit in
// memory is spilled in sorted runs, which are merged.
type Sorter struct {
	limits Limits

	data, spare []byte // keys and values of the open run
	entries     []entry
	worst       []byte // no key from this one on is within the limit; nil until that is known
	touched     byte   // keeps the compiler from dropping loads

	runs *Runs
}

// entry locates a record in data. prefix is the start of its key, which decides most comparisons without a cache miss.
type entry struct {
	prefix          [2]uint64
	at, values, end uint32
}

// NewSorter returns an empty sorter. dir is as for a File.
func NewSorter(dir string, limits Limits) *Sorter { return &Sorter{limits: limits, runs: NewRuns(dir)} }

// Cutoff returns the least key that Add refuses, or nil if it takes all. The key is valid until the next Add.
func (s *Sorter) Cutoff() []byte { return s.worst }

// Add takes count records. It asks for a record's value only if the key is before the cutoff.
func (s *Sorter) Add(count int, appendKey, appendValue func(dst []byte, i int) []byte) error {
	s.data, s.entries = withRoom(s.data, s.limits.MemoryBytes), withRoom(s.entries, s.limits.MemoryBytes/entryBytes)
	for i := range count {
		at := len(s.data)
		if s.data = appendKey(s.data, i); s.worst != nil && bytes.Compare(s.data[at:], s.worst) >= 0 {
			s.data = s.data[:at]
			continue
		}
		var prefix [16]byte
		copy(prefix[:], s.data[at:])
		values := len(s.data)
		s.data = appendValue(s.data, i)
		s.entries = append(s.entries, entry{[2]uint64{binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:])}, uint32(at), uint32(values), uint32(len(s.data))})
		if int64(len(s.data)+entryBytes*len(s.entries)) >= s.limits.MemoryBytes {
			if err := s.spill(); err != nil {
				return err
			}
		}
	}
	if int64(len(s.entries))/2 >= s.limits.Records {
		s.keepBest()
	}
	return nil
}

// withRoom quadruples a slice that is nearly full, up to limit. append would copy a large one five times over.
func withRoom[T any](s []T, limit int64) []T {
	if size := int(min(4*int64(cap(s)), limit)); size > cap(s) && len(s) > cap(s)/4*3 {
		return append(make([]T, 0, size), s...)
	}
	return s
}

func (s *Sorter) sort() {
	radixSort(s.entries, func(a, b entry) int {
		switch {
		case a.prefix[0] != b.prefix[0]:
			return cmp.Compare(a.prefix[0], b.prefix[0])
		case a.prefix[1] != b.prefix[1]:
			return cmp.Compare(a.prefix[1], b.prefix[1])
		}
		return cmp.Or(bytes.Compare(s.data[a.at:a.values], s.data[b.at:b.values]), cmp.Compare(a.at, b.at))
	})
}

// keepBest drops the records beyond the limit.
func (s *Sorter) keepBest() {
	s.sort()
	kept := s.spare[:0]
	s.entries = s.entries[:s.limits.Records]
	for i, e := range s.entries {
		at := uint32(len(kept))
		kept, s.entries[i] = append(kept, s.data[e.at:e.end]...), entry{e.prefix, at, at + e.values - e.at, at + e.end - e.at}
	}
	last := s.entries[s.limits.Records-1]
	s.data, s.spare = kept, s.data
	s.worst = append(s.worst[:0], kept[last.at:last.values]...)
}

func (s *Sorter) spill() error {
	if s.limits.FileBytes > 0 && s.runs.Size()+int64(len(s.data)) > s.limits.FileBytes {
		return ErrTooLarge
	}
	s.sort()
	for _, e := range s.entries {
		if err := s.runs.Add(s.data[e.at:e.values], s.data[e.values:e.end]); err != nil {
			return err
		}
	}
	s.runs.EndRun()
	s.data = s.data[:0]
	s.entries = s.entries[:0]
	return nil
}

// Drain lends emit the values in order. Those beyond the limit may be among them.
func (s *Sorter) Drain(emit func(value []byte) error) error {
	if s.runs.Count() > 0 {
		return s.merge(emit)
	}
	s.sort()
	for some := range slices.Chunk(s.entries, 64) {
		for _, e := range some { // so that their cache misses overlap
			s.touched += s.data[e.end-1]
		}
		for _, e := range some {
			if err := emit(s.data[e.values:e.end]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Sorter) merge(emit func([]byte) error) error {
	if err := s.spill(); err != nil {
		return err
	}
	merged, err := s.runs.Merge()
	if err != nil {
		return err
	}
	for merged.More() {
		values, err := merged.Take()
		if err != nil {
			return err
		}
		if err := emit(values); err != nil {
			return err
		}
	}
	return nil
}

// Close discards the records.
func (s *Sorter) Close() error { return s.runs.Close() }
