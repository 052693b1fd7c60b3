package ask

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/spill"
	"github.com/millrace/millrace/operators/columnar"
)

// runBytes is the memory in which rows are sorted before they are spilled. entryBytes is the size of an entry.
const (
	runBytes   = 64 << 20
	entryBytes = 32
)

// sorter sorts any number of rows in bounded memory. Rows with equal keys keep their order.
//
// With a limit it keeps only the best rows so far, and refuses the others by their key. What does not fit in
// memory is spilled in sorted runs, which are merged.
type sorter struct {
	schema          *columnar.Schema
	encoder         *rowEncoder
	limit, added    int64
	memory, maxSize int64

	data, spare []byte // keys and values of the open run
	entries     []entry
	worst       []byte // no key from this one on is within the limit; nil until that is known
	touched     byte   // keeps the compiler from dropping loads

	runs *spill.Runs
}

// entry locates a row in data. prefix is the start of its key, which decides most comparisons without a cache miss.
type entry struct {
	prefix          [2]uint64
	at, values, end uint32
}

func newSorter(c *question.Chain, limit int64, env Env) *sorter {
	return &sorter{schema: c.Answer, encoder: newRowEncoder(c), limit: limit, runs: spill.NewRuns(env.TempDir),
		memory: min(runBytes, cmp.Or(env.StateMemory, runBytes)), maxSize: env.MaxSpillBytes}
}

func (s *sorter) add(b *columnar.Batch) error {
	s.added += int64(b.Len())
	if s.worst != nil && b.Len()*sparse >= b.Rows {
		b = s.encoder.mayPrecede(b, s.worst)
	}
	s.encoder.begin(s.encoder.dense(b))
	s.data, s.entries = withRoom(s.data, s.memory), withRoom(s.entries, s.memory/entryBytes)
	for i := range s.encoder.rows {
		at := len(s.data)
		if s.data = s.encoder.appendKey(s.data, i); s.worst != nil && bytes.Compare(s.data[at:], s.worst) >= 0 {
			s.data = s.data[:at]
			continue
		}
		var prefix [16]byte
		copy(prefix[:], s.data[at:])
		values := len(s.data)
		s.data = s.encoder.appendValues(s.data, i)
		s.entries = append(s.entries, entry{[2]uint64{binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:])}, uint32(at), uint32(values), uint32(len(s.data))})
		if int64(len(s.data)+entryBytes*len(s.entries)) >= s.memory {
			if err := s.spill(); err != nil {
				return err
			}
		}
	}
	if int64(len(s.entries))/2 >= s.limit {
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

func (s *sorter) sort() {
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

// keepBest drops the rows beyond the limit.
func (s *sorter) keepBest() {
	s.sort()
	kept := s.spare[:0]
	s.entries = s.entries[:s.limit]
	for i, e := range s.entries {
		at := uint32(len(kept))
		kept, s.entries[i] = append(kept, s.data[e.at:e.end]...), entry{e.prefix, at, at + e.values - e.at, at + e.end - e.at}
	}
	last := s.entries[s.limit-1]
	s.data, s.spare = kept, s.data
	s.worst = append(s.worst[:0], kept[last.at:last.values]...)
}

func (s *sorter) spill() error {
	if s.maxSize > 0 && s.runs.Size()+int64(len(s.data)) > s.maxSize {
		return question.Errorf(OverLimit, "sorting needs more than the limit of %d MiB of temporary files; select fewer columns, set limit, or use millrace query", s.maxSize>>20)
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

// drain emits the rows in order. Those beyond the limit may be among them.
func (s *sorter) drain(emit func(*columnar.Batch) error) error {
	out := newRowDecoder(s.schema, emit)
	if s.runs.Count() > 0 {
		return s.merge(out)
	}
	s.sort()
	for some := range slices.Chunk(s.entries, 64) {
		for _, e := range some { // so that their cache misses overlap
			s.touched += s.data[e.end-1]
		}
		for _, e := range some {
			if err := out.add(s.data[e.values:e.end]); err != nil {
				return err
			}
		}
	}
	return out.flush()
}

func (s *sorter) merge(out *rowDecoder) error {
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
		if err := out.add(values); err != nil {
			return err
		}
	}
	return out.flush()
}

func (s *sorter) close() { _ = s.runs.Close() } // nothing in the file is needed any more
