package match

import (
	"encoding/binary"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/unpack"
)

// partial is a match that has begun. A key's state is its partial matches in the order of their first rows,
// each as these fields in varints, and then its values.
type partial struct {
	start int64 // the time of its first row
	step  int   // the one that takes its next row, or the number of steps
	count int   // the rows that this step has
	// first and last number its first and last row, among those of the key's partial matches.
	first, last uint64
	values      []byte // the kept columns of the steps before step, each by columnar.Buffer.Encode

	holds stepSet // the steps whose conditions the row at hand satisfies; not stored
}

func (p *partial) appendTo(dst []byte) []byte {
	dst = binary.AppendVarint(dst, p.start)
	for _, n := range [...]uint64{uint64(p.step), uint64(p.count), p.first, p.last, uint64(len(p.values))} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(dst, p.values...)
}

// appendPartials decodes a key's state, to which the results refer.
func appendPartials(dst []partial, state []byte, steps int) ([]partial, error) {
	r := unpack.Reader{Src: state}
	for len(r.Src) > 0 {
		p := partial{start: r.Varint(), step: int(r.Uvarint()), count: int(r.Uvarint()), first: r.Uvarint(), last: r.Uvarint()}
		p.values = r.Bytes(r.Uvarint())
		if uint(p.step) > uint(steps) {
			r.Fail()
		}
		dst = append(dst, p)
	}
	return dst, r.Err
}

// keptRows holds rows of the kept columns of all steps.
type keptRows struct {
	pattern *pattern
	buffers [][]*columnar.Buffer // by step
}

func newKeptRows(p *pattern) keptRows {
	k := keptRows{p, make([][]*columnar.Buffer, len(p.steps))}
	for i, s := range p.steps {
		for _, column := range s.kept {
			k.buffers[i] = append(k.buffers[i], columnar.NewBuffer(p.input.Columns[column].Type, 0))
		}
	}
	return k
}

// gather replaces the rows with those of an input batch, in every step.
func (k keptRows) gather(b *columnar.Batch) {
	k.truncate(0)
	for i, s := range k.pattern.steps {
		for j, column := range s.kept {
			k.buffers[i][j].Gather(b.Cols[column], nil)
		}
	}
}

// encode appends a step's values of one row.
func (k keptRows) encode(dst []byte, step int, row int32) []byte {
	for _, b := range k.buffers[step] {
		dst = b.Encode(dst, []int32{row})
	}
	return dst
}

// decode adds a row to the steps before end, from the values of a partial match.
func (k keptRows) decode(values []byte, end int) (err error) {
	for _, buffers := range k.buffers[:end] {
		for _, b := range buffers {
			if values, err = b.Decode(values, 1); err != nil {
				return err
			}
		}
	}
	return nil
}

// show sets the columns of the steps before end in a batch of the pattern's scope.
func (k keptRows) show(scope *columnar.Batch, end int) {
	for i, s := range k.pattern.steps[:end] {
		for j, column := range s.kept {
			scope.Cols[k.pattern.inScope(i, column)] = k.buffers[i][j].Array()
		}
	}
}

func (k keptRows) truncate(n int) {
	for _, buffers := range k.buffers {
		for _, b := range buffers {
			b.Truncate(n)
		}
	}
}
