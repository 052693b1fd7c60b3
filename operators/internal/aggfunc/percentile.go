package aggfunc

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var medianFunction = &Function{
	Name: "median",
	Doc:  "`percentile(x, 50)`",
	plan: func(arg columnar.Type) (*Plan, error) { return planPercentile("median", arg, 50) },
}

// Percentile is the percentile function.
var Percentile = &Function{
	Name: "percentile",
	Doc: "the given percentile as a float64, interpolated between values; null if there are none. Exact for up to 100 values; beyond that," +
		" at most 1 % too close to zero. `p50(x)`, `p75(x)`, `p90(x)`, `p95(x)` and `p99(x)` are shorthands",
	planAt: func(arg columnar.Type, percent float64) (*Plan, error) {
		if !(percent >= 0 && percent <= 100) {
			return nil, SecondArgError{fmt.Errorf("a percentile is from 0 to 100, not %v", percent)}
		}
		return planPercentile("percentile", arg, percent)
	},
}

// Shorthands for common percentiles. They avoid the comma, which ends a value inside YAML's {...}.
var (
	p50Function = fixedPercentile("p50", 50)
	p75Function = fixedPercentile("p75", 75)
	p90Function = fixedPercentile("p90", 90)
	p95Function = fixedPercentile("p95", 95)
	p99Function = fixedPercentile("p99", 99)
)

func fixedPercentile(name string, percent float64) *Function {
	return &Function{
		Name: name,
		plan: func(arg columnar.Type) (*Plan, error) { return planPercentile(name, arg, percent) },
	}
}

func planPercentile(name string, arg columnar.Type, percent float64) (*Plan, error) {
	if err := numeric(name, arg); err != nil {
		return nil, err
	}
	of := func(p Location) percentile {
		return percentile{tally: tally{p.Word}, list: wordList{p.Word + 1, p.Blob}, percent: percent}
	}
	f := &Plan{
		Result: columnar.Type{Kind: columnar.Float64, Nullable: arg.Nullable},
		Words:  2,
		Blobs:  1,
		Shared: "values",
		New: func(p Location) Accumulator {
			c := of(p)
			return &c
		},
	}
	overTable := *f
	overTable.Words, overTable.Elements = 3, true
	overTable.New = func(p Location) Accumulator {
		return &tablePercentile{percentile: of(p), listed: p.Word + 2, Multiset: NewMultiset(p)}
	}
	f.OverTable = &overTable
	return f, nil
}

// percentile keeps exact values, then a histogram. A t-digest would be smaller but depends
// on row order; this state depends only on the values.
//
// State: the tally and a list. Up to exactValues the list holds sort keys in any order, beyond that
// sorted buckets. A bucket covers the sort keys that share their top bucketBits (sign, exponent and
// seven mantissa bits), so it is less than 1 % wide and integers up to 256 each have their own.
type percentile struct {
	tally   tally
	list    wordList
	percent float64
	sorted  []uint64
}

const (
	exactValues = 100
	bucketBits  = 1 + 11 + 7
	bucketShift = 64 - bucketBits
	countMask   = 1<<bucketShift - 1 // the number of values, below the bucket
)

func (c *percentile) Add(p *Input, arg arrow.Array) error {
	sortKey, err := orderedFloat(arg)
	if err != nil {
		return err
	}
	nulls := arg.NullN() > 0
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		if err := c.addValue(p.Table, s, sortKey(row)); err != nil {
			return err
		}
	}
	return nil
}

// addValue adds one value.
func (c *percentile) addValue(t *statestore.Table, s statestore.Slot, sortKey uint64) error {
	n := t.Words()[s+c.tally.word]
	if n == exactValues {
		if err := c.toBuckets(t, s); err != nil {
			return err
		}
	}
	t.Words()[s+c.tally.word] = n + 1
	if n < exactValues {
		return c.list.add(t, s, sortKey)
	}
	return c.count(t, s, sortKey, 1)
}

// toBuckets puts the values of a group into buckets.
func (c *percentile) toBuckets(t *statestore.Table, s statestore.Slot) error {
	c.sort(c.list.words(t, s))
	t.Words()[s+c.list.used] = 0
	for _, sortKey := range c.sorted {
		if err := c.count(t, s, sortKey, 1); err != nil {
			return err
		}
	}
	return nil
}

func (c *percentile) sort(values packed) {
	c.sorted = c.sorted[:0]
	for i := range values.len() {
		c.sorted = append(c.sorted, values.at(i))
	}
	slices.Sort(c.sorted)
}

// count adds by, which can be negative over a table, to the bucket of a sort key.
func (c *percentile) count(t *statestore.Table, s statestore.Slot, sortKey, by uint64) error {
	have, bucket := c.list.words(t, s), sortKey&^countMask
	at := have.search(bucket)
	if at == have.len() || have.at(at)&^countMask != bucket {
		return c.list.insert(t, s, at, bucket+by)
	}
	b, err := t.MutBlob(s, c.list.blob)
	if err != nil {
		return err
	}
	left := packed(b).at(at) + by
	if packed(b).set(at, left); left == bucket {
		c.list.remove(t, s, b, at)
	}
	return nil
}

func (c *percentile) Merge(m *Merge) error {
	into, from := m.Into.Table, m.From.Table
	for i, s := range m.Src {
		d, list := m.Dst[i], c.list.words(from, s)
		n := from.Words()[s+c.tally.word]
		if n <= exactValues {
			for j := range list.len() {
				if err := c.addValue(into, d, list.at(j)); err != nil {
					return err
				}
			}
			continue
		}
		have := into.Words()[d+c.tally.word]
		if have <= exactValues {
			if err := c.toBuckets(into, d); err != nil {
				return err
			}
		}
		for j := range list.len() {
			if err := c.count(into, d, list.at(j), list.at(j)&countMask); err != nil {
				return err
			}
		}
		into.Words()[d+c.tally.word] = have + n
	}
	return nil
}

func (c *percentile) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		n := t.Words()[s+c.tally.word]
		if n == 0 {
			out.AppendNull()
			continue
		}
		list := c.list.words(t, s)
		if n <= exactValues {
			c.sort(list)
		}
		rank := c.percent * float64(n-1) / 100
		below := uint64(rank)
		low, part := c.value(list, n, below), rank-float64(below)
		if part > 0 {
			if high := c.value(list, n, below+1); high != low {
				low += (high - low) * part
			}
		}
		out.AppendFloat64(low)
	}
}

// value returns the i-th smallest of n values.
func (c *percentile) value(list packed, n, i uint64) float64 {
	if n <= exactValues {
		return columnar.FromOrderedFloat64(c.sorted[i])
	}
	at := 0
	for ; i >= list.at(at)&countMask; at++ {
		i -= list.at(at) & countMask
	}
	sortKey := list.at(at) &^ countMask
	if sortKey>>63 == 0 { // negative: its end closer to zero is the upper one
		sortKey |= countMask
	}
	return columnar.FromOrderedFloat64(sortKey)
}
