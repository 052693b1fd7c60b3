package aggfunc

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var firstFunction = &Function{
	Name:    "first",
	selects: true,
	Doc:     "the non-null value with the earliest event time; null if there is none. Ties go to the lower source partition, then the lower offset",
	plan:    func(arg columnar.Type) (*Plan, error) { return planFirstByRank("first", arg, columnar.Type{}, 0) },
}

var lastFunction = &Function{
	Name:    "last",
	selects: true,
	Doc:     "the non-null value with the latest event time; ties are broken in the opposite order to `first`",
	plan: func(arg columnar.Type) (*Plan, error) {
		return planFirstByRank("last", arg, columnar.Type{}, ^uint64(0))
	},
}

var minByFunction = &Function{
	Name:    "min_by",
	selects: true,
	Doc:     "the `x` of the row with the smallest `y`, with ties broken as in `first`; rows where either is null are ignored",
	planBy: func(arg, by columnar.Type) (*Plan, error) {
		return planFirstByRank("min_by", arg, by, 0)
	},
}

var maxByFunction = &Function{
	Name:    "max_by",
	selects: true,
	Doc:     "the `x` of the row with the largest `y`, with ties broken as in `first`",
	planBy: func(arg, by columnar.Type) (*Plan, error) {
		return planFirstByRank("max_by", arg, by, ^uint64(0))
	},
}

// planFirstByRank plans a function that returns arg from the row with the smallest by, or
// the largest if flip is all ones. Without by it orders by event time.
func planFirstByRank(name string, arg, by columnar.Type, flip uint64) (*Plan, error) {
	if err := needsArgument(name, arg); err != nil {
		return nil, err
	}
	f := &Plan{Result: arg, Words: 1 + rankWords, Positions: true}
	switch by.Kind {
	case columnar.Invalid:
	case columnar.String, columnar.Bytes, columnar.JSON, columnar.List:
		return nil, SecondArgError{fmt.Errorf("%s orders rows by a number, a time or a bool, not by %s", name, by)}
	default:
		f.Words++
		f.Result.Nullable = arg.Nullable || by.Nullable
		f.OverTable = planTableExtreme(f.Result, by.Kind, flip != 0)
	}
	text := arg.Kind == columnar.String || arg.Kind == columnar.Bytes || arg.Nested()
	if text {
		f.Blobs = 1
	} else {
		f.Words++
	}
	f.New = func(p Location) Accumulator {
		c := &firstByRank{count: p.Word, rank: p.Word + 1, words: f.Words - 1, blob: -1, by: by.Kind != columnar.Invalid, flip: flip}
		if text {
			c.blob = p.Blob
		}
		if arg.Kind == columnar.List {
			c.lists = &encodedValues{schema: &columnar.Schema{Columns: []columnar.Column{{Type: arg}}}}
		}
		return c
	}
	return f, nil
}

// rankWords is the size of the tie-breaker: event time, source and partition, offset.
const rankWords = 3

// firstByRank keeps the value of the lowest-ranked row.
//
// State: a presence word, then the rank (ordering argument, event time, source hash and
// partition, offset), then the value as a word or blob. The value is the final tie-breaker,
// since the results of a window have no position.
type firstByRank struct {
	count uint32
	rank  uint32         // where the rank begins
	words int            // of the rank, with the value if it is one word
	blob  int            // holds a text value; otherwise -1
	by    bool           // the rank begins with an argument's value
	flip  uint64         // XOR mask for that argument or, without one, the whole rank
	lists *encodedValues // of an argument of lists, which are stored as keys; else nil
	next  [rankWords + 2]uint64
}

func (c *firstByRank) Add(p *Input, arg arrow.Array) error {
	by, value := func(int32) uint64 { return 0 }, func(int32) uint64 { return 0 }
	var off []int32
	var data []byte
	var err error
	if c.by {
		if by, err = ordered(p.By); err != nil {
			return err
		}
	}
	switch {
	case c.lists != nil:
		c.lists.of(p, arg)
		off, data = c.lists.Off, c.lists.Data
	case c.blob >= 0:
		off, data, err = byteValues(arg)
	default:
		value, err = ordered(arg)
	}
	if err != nil {
		return err
	}
	pos := p.Batch.Pos
	origins := pos.Origins()
	for j, s := range p.Slots {
		row := p.Rows[j]
		if arg.IsNull(int(row)) || c.by && p.By.IsNull(int(row)) {
			continue
		}
		rank := c.next[:0]
		if c.by {
			rank = append(rank, by(row)^c.flip)
		}
		offset := uint64(0)
		if pos != nil {
			offset = uint64(pos.Offset[row])
		}
		rank = append(rank, p.timeRank(row), origins.At(row).Rank(), offset)
		if c.blob < 0 {
			rank = append(rank, value(row))
		}
		c.invert(rank)
		var text []byte
		if c.blob >= 0 {
			text = nonNil(data[off[row]:off[row+1]:off[row+1]])
		}
		if err := c.offer(p.Table, s, rank, text); err != nil {
			return err
		}
	}
	return nil
}

// invert reverses the order of a time-based rank for last.
func (c *firstByRank) invert(rank []uint64) {
	if !c.by {
		for i := range rank {
			rank[i] ^= c.flip
		}
	}
}

// offer keeps a row if it ranks before the group's current row.
func (c *firstByRank) offer(t *statestore.Table, s statestore.Slot, rank []uint64, text []byte) error {
	w := t.Words()
	have := w[s+c.rank:][:c.words]
	if w[s+c.count] != 0 {
		order := slices.Compare(rank, have)
		if order == 0 && c.blob >= 0 {
			order = bytes.Compare(text, t.Blob(s, c.blob))
			if !c.by && c.flip != 0 {
				order = -order
			}
		}
		if order >= 0 {
			return nil
		}
	}
	w[s+c.count] = 1
	copy(have, rank)
	if c.blob < 0 {
		return nil
	}
	return t.SetBlob(s, c.blob, text)
}

func (c *firstByRank) Merge(m *Merge) error {
	from := m.From.Table.Words()
	for i, s := range m.Src {
		if from[s+c.count] == 0 {
			continue
		}
		var text []byte
		if c.blob >= 0 {
			text = m.From.Table.Blob(s, c.blob)
		}
		if err := c.offer(m.Into.Table, m.Dst[i], from[s+c.rank:][:c.words], text); err != nil {
			return err
		}
	}
	return nil
}

func (c *firstByRank) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	w := t.Words()
	for j, s := range slots {
		switch {
		case w[s+c.count] == 0:
			out.AppendNull()
		case c.lists != nil:
			if err := columnar.DecodeKey(t.Blob(s, c.blob), []*columnar.Buffer{out}); err != nil {
				out.AppendNull()
				fail(j, err)
			}
		case c.blob >= 0:
			out.AppendBytes(t.Blob(s, c.blob))
		default:
			sortKey := w[s+c.rank:][c.words-1]
			if !c.by {
				sortKey ^= c.flip
			}
			appendOrdered(out, sortKey)
		}
	}
}
