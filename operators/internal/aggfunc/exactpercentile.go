package aggfunc

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var errManyValues = fmt.Errorf("an exact percentile takes at most %d values of a key in a window; use percentile, or a shorter window", maxListed)

var exactPercentileFunction = &Function{
	Name:   "exact_percentile",
	Doc:    "like `percentile`, but always exact, as SQL's `percentile_cont`. It keeps every value. In a window, or with `last: unlimited`, the result fails beyond 2 million values",
	planAt: planExactPercentile,
}

// PercentileDisc is the percentile that is one of the values.
var PercentileDisc = &Function{
	Name: "percentile_disc",
	Doc: "the first number, time or date at or after a fraction of the sorted values, as in SQL; a negative fraction counts from the largest." +
		" It has the state and the limits of `exact_percentile`",
	planAt: planPercentileDisc,
}

func planExactPercentile(arg columnar.Type, percent float64) (*Plan, error) {
	if err := cmp.Or(numeric("exact_percentile", arg), checkPercent(percent)); err != nil {
		return nil, err
	}
	return planAllValues(columnar.Type{Kind: columnar.Float64, Nullable: arg.Nullable}, percentile{percent: percent}), nil
}

func planPercentileDisc(arg columnar.Type, fraction float64) (*Plan, error) {
	if arg.Kind != columnar.Timestamp && arg.Kind != columnar.Date {
		if err := numeric("percentile_disc", arg); err != nil {
			return nil, err
		}
	}
	if !(fraction >= -1 && fraction <= 1) {
		return nil, SecondArgError{fmt.Errorf("percentile_disc takes a fraction such as 0.95, not %v", fraction)}
	}
	arg.Nullable = true
	return planAllValues(arg, percentile{percent: fraction, discrete: true}), nil
}

// planAllValues plans a percentile that keeps every value. of has no location yet.
func planAllValues(result columnar.Type, of percentile) *Plan {
	return &Plan{
		Result: result, Words: 2, Blobs: 1, MayFail: true, KeepsValues: true,
		New: func(p Location) Accumulator { return &listedPercentile{of.at(p)} },
		OverTable: &Plan{Result: result, Words: pivotWords, Elements: true, SuitsStreams: true, Final: planFinalPercentile(result, of), New: func(p Location) Accumulator {
			return &pivotPercentile{Multiset: NewMultiset(p), of: of}
		}},
	}
}

// listedPercentile is exact_percentile in windows, whose groups must merge. Its list never becomes a histogram.
// Beyond maxListed only the tally grows.
type listedPercentile struct{ percentile }

func (c *listedPercentile) Add(p *Input, arg arrow.Array) error {
	sortKey, err := c.sortKeys(arg)
	for j := 0; j < len(p.Rows) && err == nil; j++ {
		if arg.IsNull(int(p.Rows[j])) {
			continue
		}
		n := &p.Table.Words()[p.Slots[j]+c.tally.word]
		*n++
		if *n <= maxListed {
			err = c.list.add(p.Table, p.Slots[j], sortKey(p.Rows[j]))
		}
	}
	return err
}

func (c *listedPercentile) Merge(m *Merge) error {
	for i, s := range m.Src {
		n, more := &m.Into.Table.Words()[m.Dst[i]+c.tally.word], m.From.Table.Words()[s+c.tally.word]
		*n += more
		if more == 0 || *n > maxListed {
			continue
		}
		list, err := c.list.resize(m.Into.Table, m.Dst[i], int(*n))
		if err != nil {
			return err
		}
		copy(list[len(list)-8*int(more):], c.list.words(m.From.Table, s))
	}
	return nil
}

func (c *listedPercentile) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	for j, s := range slots {
		if t.Words()[s+c.tally.word] > maxListed {
			out.AppendNull()
			fail(j, errManyValues)
			continue
		}
		c.emitListed(c.list.words(t, s), out)
	}
}

// The words of a pivotPercentile.
const (
	pivotTally = iota
	pivotKey   // the sort key of the value at the percentile's rank, rounded down
	pivotBelow // the number of values below pivotKey
	pivotNext  // the sort key of the value at the next rank
	pivotWords
)

// pivotPercentile is exact_percentile without a window. To count from the least value in every epoch would read
// much of the group. But each row moves the result by at most one rank, so the search starts at the last result.
type pivotPercentile struct {
	Multiset
	of        percentile
	retracted bool // in this epoch
	groups    []statestore.Changed
	value     [8]byte
	pivot     []byte
}

func (k *pivotPercentile) words(t *statestore.Table, s statestore.Slot) []uint64 {
	return t.Words()[s+k.location.Word:][:pivotWords]
}

func (k *pivotPercentile) Add(p *Input, arg arrow.Array) error {
	sortKey, err := k.of.sortKeys(arg)
	if err != nil {
		return err
	}
	one := uint64(1)
	if p.Retract {
		one, k.retracted = ^uint64(0), true
	}
	k.Reset()
	for j, row := range p.Rows {
		if arg.IsNull(int(row)) {
			continue
		}
		w, key := k.words(p.Table, p.Slots[j]), sortKey(row)
		w[pivotTally] += one
		if key < w[pivotKey] {
			w[pivotBelow] += one
		}
		k.Stage(p, j, binary.BigEndian.AppendUint64(k.value[:0], key))
	}
	return k.Apply(p)
}

func (k *pivotPercentile) Finalize(g *Groups) error {
	k.Touched = k.Touched[:0]
	if k.retracted { // an update can replace the value after the pivot, and leave the group's row as it is
		k.retracted = false
		if err := k.Changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil }); err != nil {
			return err
		}
	}
	_, k.groups = g.Table.Changed(k.groups[:0])
	for _, c := range k.groups {
		if c.IsLive {
			k.Touched = append(k.Touched, c.Is)
		}
	}
	slices.Sort(k.Touched)
	for _, group := range slices.Compact(k.Touched) {
		if int64(k.words(g.Table, group)[pivotTally]) <= 0 {
			continue
		}
		if err := k.move(g, group); err != nil {
			return err
		}
	}
	return nil
}

// move puts the pivot at the percentile's rank.
func (k *pivotPercentile) move(g *Groups, group statestore.Slot) error {
	w := k.words(g.Table, group)
	k.pivot = binary.BigEndian.AppendUint64(k.pivot[:0], w[pivotKey])
	err := k.movePivot(g, group, &k.pivot, &w[pivotBelow], uint64(k.of.rank(w[pivotTally])), func(value []byte) {
		w[pivotNext] = binary.BigEndian.Uint64(value)
	})
	w[pivotKey] = binary.BigEndian.Uint64(k.pivot)
	return err
}

func (k *pivotPercentile) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		w := k.words(t, s)
		k.of.emit(w[pivotTally], func(i uint64) uint64 {
			if i == uint64(k.of.rank(w[pivotTally])) {
				return w[pivotKey]
			}
			return w[pivotNext]
		}, out)
	}
}
