package aggfunc

import (
	"fmt"
	"math"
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
	Doc: "the given percentile as a float64, interpolated between values; null if there are none. Exact for up to 500 distinct values, and at 0 and 100." +
		" Beyond that it is an estimate, because neighbouring values that differ by less than 1 % count as the least of them." +
		" `p50(x)`, `p75(x)`, `p90(x)`, `p95(x)` and `p99(x)` are shorthands",
	planAt: func(arg columnar.Type, percent float64) (*Plan, error) {
		if err := checkPercent(percent); err != nil {
			return nil, err
		}
		return planPercentile("percentile", arg, percent)
	},
}

func checkPercent(percent float64) error {
	if percent >= 0 && percent <= 100 {
		return nil
	}
	return SecondArgError{fmt.Errorf("a percentile is from 0 to 100, not %v", percent)}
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

// SharedValues is the Plan.Shared of all percentiles.
const SharedValues = "values"

func planPercentile(name string, arg columnar.Type, percent float64) (*Plan, error) {
	if err := numeric(name, arg); err != nil {
		return nil, err
	}
	of := percentile{percent: percent}.at
	f := &Plan{
		Result: columnar.Type{Kind: columnar.Float64, Nullable: arg.Nullable},
		Words:  2,
		Blobs:  1,
		Shared: SharedValues,
		New:    func(p Location) Accumulator { return new(of(p)) },
	}
	overTable := *f
	overTable.Words, overTable.Elements = 3, true
	overTable.New = func(p Location) Accumulator {
		return &tablePercentile{percentile: of(p), listed: p.Word + 2, Multiset: NewMultiset(p)}
	}
	f.OverTable = &overTable
	var err error
	f.Exact, err = planExactPercentile(arg, percent)
	return f, err
}

// percentile keeps exact values, then a histogram. A t-digest would be smaller but depends
// on row order; this state depends only on the values.
//
// State: the tally and a list. Up to exactValues the list holds sort keys in any order, beyond that
// a histogram.
type percentile struct {
	tally   tally
	list    wordList
	percent float64
	// discrete makes it percentile_disc, whose percent is a fraction. No histogram holds its values.
	discrete bool

	sorted          []uint64
	into, from, sum histogram
}

const exactValues = 100

// at returns c with its state at a location.
func (c percentile) at(p Location) percentile {
	c.tally, c.list = tally{p.Word}, wordList{p.Word + 1, p.Blob}
	return c
}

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
	if n == exactValues || n > exactValues && isEarlier(c.list.words(t, s)) {
		if err := c.store(t, s, c.load(t, s, &c.sum)); err != nil {
			return err
		}
	}
	t.Words()[s+c.tally.word] = n + 1
	if n < exactValues {
		return c.list.add(t, s, sortKey)
	}
	return c.count(t, s, sortKey, 1)
}

// load sets h to the values of a group, in whichever form it has them.
func (c *percentile) load(t *statestore.Table, s statestore.Slot, h *histogram) *histogram {
	list := c.list.words(t, s)
	if t.Words()[s+c.tally.word] > exactValues {
		h.decode(list)
		return h
	}
	c.sorted = c.sorted[:0]
	for i := range list.len() {
		c.sorted = append(c.sorted, list.at(i))
	}
	slices.Sort(c.sorted)
	h.reset()
	for _, sortKey := range c.sorted {
		h.push(bucket{sortKey, 1})
	}
	return h
}

func (c *percentile) store(t *statestore.Table, s statestore.Slot, h *histogram) error {
	list, err := c.list.resize(t, s, h.words())
	if err == nil {
		h.encode(list)
	}
	return err
}

// count adds a sort key, so many times, to a stored histogram of the current version.
func (c *percentile) count(t *statestore.Table, s statestore.Slot, sortKey, times uint64) error {
	list := c.list.words(t, s)
	at, found := findBucket(list, sortKey)
	b, words := bucket{sortKey, times}, list.len()+2
	if found {
		b, words = b.plus(bucket{list.at(at), list.at(at + 1)}), list.len()
	}
	list, err := c.list.resize(t, s, words)
	if err != nil {
		return err
	}
	if !found {
		copy(list[8*(at+2):], list[8*at:])
	}
	list.set(1, max(list.at(1), sortKey))
	list.set(at, b.least)
	list.set(at+1, b.count)
	if !tooFine((words-histogramHeader)/2, list.at(0)>>widestShift) {
		return nil
	}
	c.sum.decode(list)
	c.sum.coarsen()
	return c.store(t, s, &c.sum)
}

func (c *percentile) Merge(m *Merge) error {
	into, from := m.Into.Table, m.From.Table
	for i, s := range m.Src {
		d, n := m.Dst[i], from.Words()[s+c.tally.word]
		if n <= exactValues {
			list := c.list.words(from, s)
			for j := range list.len() {
				if err := c.addValue(into, d, list.at(j)); err != nil {
					return err
				}
			}
			continue
		}
		c.sum.merge(c.load(into, d, &c.into), c.load(from, s, &c.from))
		into.Words()[d+c.tally.word] += n
		if err := c.store(into, d, &c.sum); err != nil {
			return err
		}
	}
	return nil
}

func (c *percentile) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		n, h := t.Words()[s+c.tally.word], c.load(t, s, &c.sum)
		c.emit(n, func(i uint64) uint64 { return h.key(i, n) }, out)
	}
}

// sortKeys returns the function that gives each row's sort key.
func (c *percentile) sortKeys(arg arrow.Array) (func(row int32) uint64, error) {
	if c.discrete {
		return ordered(arg)
	}
	return orderedFloat(arg)
}

// rank returns where the percentile lies among n sorted values, counted from 0.
func (c *percentile) rank(n uint64) float64 {
	count := float64(n)
	switch {
	case !c.discrete:
		return c.percent * float64(n-1) / 100
	case c.percent < 0:
		return count - math.Ceil(count*-c.percent)
	default:
		return max(math.Ceil(count*c.percent)-1, 0)
	}
}

// emit appends the percentile of n values. sortKey returns that of the i-th smallest.
func (c *percentile) emit(n uint64, sortKey func(i uint64) uint64, out *columnar.Buffer) {
	if n == 0 {
		out.AppendNull()
		return
	}
	rank := c.rank(n)
	below := uint64(rank)
	if c.discrete {
		appendOrdered(out, sortKey(below))
		return
	}
	low, part := columnar.FromOrderedFloat64(sortKey(below)), rank-float64(below)
	if part > 0 {
		if high := columnar.FromOrderedFloat64(sortKey(min(below+1, n-1))); high != low {
			low += (high - low) * part
		}
	}
	out.AppendFloat64(low)
}
