package aggfunc

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var approxDistinctFunction = &Function{
	Name: "approx_count_distinct",
	Doc:  "the approximate number of distinct non-null values: exact up to 128, then usually within 2 %. State is at most 4 KiB per key",
	plan: func(arg columnar.Type) (*Plan, error) {
		if err := needsArgument("approx_count_distinct", arg); err != nil {
			return nil, err
		}
		if arg.Nested() {
			return nil, fmt.Errorf("approx_count_distinct does not accept %s, which is not comparable; extract a value from it first", arg.Values())
		}
		return &Plan{
			Result: columnar.Type{Kind: columnar.Int64},
			Counts: true,
			Words:  1,
			Blobs:  1,
			New:    func(p Location) Accumulator { return &approxDistinct{list: wordList{p.Word, p.Blob}} },
		}, nil
	},
}

// approxDistinct keeps exact hashes while there are few, then switches to a HyperLogLog.
// Both forms depend only on the set of values, not on their order.
//
// State: a sorted list of hashes or, above exactHashes, one register per byte of the blob.
type approxDistinct struct {
	list   wordList
	values encodedValues
}

const (
	exactHashes  = 128
	registerBits = 12
	registers    = 1 << registerBits
	maxRun       = 64 - registerBits + 1
)

func (c *approxDistinct) Add(p *Input, arg arrow.Array) error {
	c.values.of(p, arg)
	nulls := arg.NullN() > 0
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		if err := c.addHash(p.Table, s, c.values.Hash[row]); err != nil {
			return err
		}
	}
	return nil
}

// addHash adds the hash of a value.
func (c *approxDistinct) addHash(t *statestore.Table, s statestore.Slot, hash uint64) error {
	if t.Words()[s+c.list.used] > exactHashes {
		return c.raise(t, s, hash>>(64-registerBits), zeroRun(hash))
	}
	have := c.list.words(t, s)
	at := have.search(hash)
	if at < have.len() && have.at(at) == hash {
		return nil
	}
	if err := c.list.insert(t, s, at, hash); err != nil {
		return err
	}
	if t.Words()[s+c.list.used] > exactHashes {
		return c.toRegisters(t, s)
	}
	return nil
}

// zeroRun returns the number of leading zeros after a hash's register bits, plus one.
func zeroRun(hash uint64) byte {
	return byte(min(bits.LeadingZeros64(hash<<registerBits)+1, maxRun))
}

func (c *approxDistinct) raise(t *statestore.Table, s statestore.Slot, register uint64, to byte) error {
	if t.Blob(s, c.list.blob)[register] >= to {
		return nil
	}
	b, err := t.MutBlob(s, c.list.blob)
	if err == nil {
		b[register] = to
	}
	return err
}

// toRegisters converts a list of hashes to HyperLogLog registers.
func (c *approxDistinct) toRegisters(t *statestore.Table, s statestore.Slot) error {
	var all [registers]byte
	hashes := c.list.words(t, s)
	for i := range hashes.len() {
		hash := hashes.at(i)
		r := &all[hash>>(64-registerBits)]
		*r = max(*r, zeroRun(hash))
	}
	return t.SetBlob(s, c.list.blob, all[:])
}

func (c *approxDistinct) Merge(m *Merge) error {
	into, from := m.Into.Table, m.From.Table
	for i, s := range m.Src {
		d, n := m.Dst[i], from.Words()[s+c.list.used]
		if n <= exactHashes {
			hashes := c.list.words(from, s)
			for j := range hashes.len() {
				if err := c.addHash(into, d, hashes.at(j)); err != nil {
					return err
				}
			}
			continue
		}
		if into.Words()[d+c.list.used] <= exactHashes {
			if err := c.toRegisters(into, d); err != nil {
				return err
			}
			into.Words()[d+c.list.used] = n
		}
		for register, to := range from.Blob(s, c.list.blob) {
			if err := c.raise(into, d, uint64(register), to); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *approxDistinct) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		n := t.Words()[s+c.list.used]
		if n > exactHashes {
			n = estimate(t.Blob(s, c.list.blob))
		}
		out.AppendInt64(int64(n))
	}
}

// estimate returns the cardinality, following O. Ertl, "New cardinality estimation algorithms for
// HyperLogLog sketches" (2017), algorithm 6: it needs no empirical bias correction.
func estimate(all []byte) uint64 {
	var with [maxRun + 1]float64 // how many registers have each value
	for _, r := range all {
		with[r]++
	}
	z := registers * tau(1-with[maxRun]/registers)
	for k := maxRun - 1; k >= 1; k-- {
		z = 0.5 * (z + with[k])
	}
	z += registers * sigma(with[0]/registers)
	return uint64(math.Round(registers * registers / (2 * math.Ln2 * z)))
}

func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for last := -1.0; z != last; {
		x *= x
		last = z
		z += x * y
		y += y
	}
	return z
}

func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for last := -1.0; z != last; {
		x = math.Sqrt(x)
		last = z
		y *= 0.5
		z -= (1 - x) * (1 - x) * y
	}
	return z / 3
}
