package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Count is the count function.
var Count = &Function{
	Name: "count",
	Doc:  "the number of rows; with an argument, the number of rows where it is not null. The argument cannot be a condition: write `count() where status >= 500`",
	plan: func(columnar.Type) (*Plan, error) {
		return &Plan{
			Result: columnar.Type{Kind: columnar.Int64},
			Counts: true,
			Words:  1, Retractable: true,
			New: func(p Location) Accumulator { return count{p.Word} },
		}, nil
	},
}

// count keeps one word: the count.
type count struct{ word uint32 }

func (c count) Add(p *Input, arg arrow.Array) error {
	w, one := p.Table.Words(), uint64(1)
	if p.Retract {
		one = ^uint64(0)
	}
	if arg == nil || arg.NullN() == 0 {
		for _, s := range p.Slots {
			w[s+c.word] += one
		}
		return nil
	}
	valid, offset := arg.NullBitmapBytes(), arg.Data().Offset()
	for j, s := range p.Slots { // without a branch, which a condition would make unpredictable
		at := uint(offset + int(p.Rows[j]))
		w[s+c.word] += one * uint64(valid[at/8]>>(at%8)&1)
	}
	return nil
}

func (c count) Merge(m *Merge) error {
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, s := range m.Src {
		into[m.Dst[i]+c.word] += from[s+c.word]
	}
	return nil
}

func (c count) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	w := t.Words()
	for _, s := range slots {
		out.AppendInt64(int64(w[s+c.word]))
	}
}

// CountRows updates the row count that the caller keeps in word 0 of each group.
func (p *Input) CountRows() { tally{0}.add(p, nil) }

// CountRows adds up the row counts that the caller keeps in word 0 of each group.
func (m *Merge) CountRows() { tally{0}.merge(m) }
