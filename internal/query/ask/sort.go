package ask

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/storage/spill"
	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/operators/columnar"
)

// runBytes is the memory in which rows are sorted before they are spilled.
const runBytes = 64 << 20

// sorter sorts the rows of an answer.
type sorter struct {
	schema         *columnar.Schema
	encoder        *rowEncoder
	records        *spill.Sorter
	added, maxSize int64
}

func newSorter(c *question.Chain, limit int64, env Env) *sorter {
	limits := spill.Limits{Records: limit, MemoryBytes: min(runBytes, cmp.Or(env.StateMemory, runBytes)), FileBytes: env.MaxSpillBytes}
	return &sorter{schema: c.Answer, encoder: newRowEncoder(c), records: spill.NewSorter(env.TempDir, limits), maxSize: env.MaxSpillBytes}
}

func (s *sorter) add(b *columnar.Batch) error {
	s.added += int64(b.Len())
	e := s.encoder
	if cutoff := s.records.Cutoff(); cutoff != nil && b.Len()*sparse >= b.Rows {
		b = e.mayPrecede(b, cutoff)
	}
	e.begin(e.dense(b))
	return s.explain(s.records.Add(len(e.rows), e.appendKey, e.appendValues))
}

// drain emits the rows in order. Those beyond the limit may be among them.
func (s *sorter) drain(emit func(*columnar.Batch) error) error {
	out := newRowDecoder(s.schema, emit)
	if err := s.records.Drain(out.add); err != nil {
		return s.explain(err)
	}
	return out.flush()
}

func (s *sorter) explain(err error) error {
	if errors.Is(err, spill.ErrTooLarge) {
		return question.Errorf(question.OverLimit, "sorting needs more than the limit of %s of temporary files; select fewer columns, set limit, or use millrace query", bytesize.Format(s.maxSize))
	}
	return err
}

func (s *sorter) close() { _ = s.records.Close() } // nothing in the file is needed any more
