package aggfunc

import (
	"cmp"
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

const (
	// blockValues is the number of values in an element of a finalPercentile.
	blockValues = 128
	// digitBits is how much of a sort key one pass over a group finds.
	digitBits = 16
)

// ElementReader is an accumulator whose Emit reads elements. It must be given their tables first.
type ElementReader interface {
	UseElements(elements []*statestore.Table)
}

// finalPercentile is exact_percentile for a result that is needed once. A sorted key for each value would take most of
// such a run. So values gather in the group's list, and each full list becomes one element: the tally, and the values.
type finalPercentile struct {
	Multiset
	of       percentile
	elements []*statestore.Table
	block    []byte
	digits   []uint64
}

func planFinalPercentile(result columnar.Type, of percentile) *Plan {
	shared := "blocks"
	if of.discrete { // its sort keys are others
		shared = "discrete blocks"
	}
	return &Plan{Result: result, Words: 2, Blobs: 1, Elements: true, SuitsStreams: true, Shared: shared, New: func(p Location) Accumulator {
		return &finalPercentile{Multiset: NewMultiset(p), of: of.at(p)}
	}}
}

func (k *finalPercentile) Add(p *Input, arg arrow.Array) error {
	sortKey, err := k.of.sortKeys(arg)
	if err != nil {
		return err
	}
	k.Reset()
	for j, s := range p.Slots {
		if arg.IsNull(int(p.Rows[j])) {
			continue
		}
		if err := k.of.list.add(p.Table, s, sortKey(p.Rows[j])); err != nil {
			return err
		}
		w := p.Table.Words()[s:]
		w[k.of.tally.word]++
		if w[k.of.list.used] == blockValues {
			k.block = append(binary.BigEndian.AppendUint64(k.block[:0], w[k.of.tally.word]), k.of.list.words(p.Table, s)...)
			k.Stage(p, j, k.block)
			w[k.of.list.used] = 0
		}
	}
	return k.Apply(p)
}

// UseElements implements ElementReader.
func (k *finalPercentile) UseElements(elements []*statestore.Table) { k.elements = elements }

func (k *finalPercentile) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	g := &Groups{Table: t, Elements: k.elements}
	for j, s := range slots {
		if err := k.emitOne(g, s, out); err != nil {
			fail(j, err)
		}
	}
}

func (k *finalPercentile) emitOne(g *Groups, s statestore.Slot, out *columnar.Buffer) (err error) {
	n := g.Table.Words()[s+k.of.tally.word]
	if n > 1<<digitBits {
		k.of.emit(n, func(i uint64) uint64 {
			key, failed := k.selectKey(g, s, i)
			err = cmp.Or(err, failed)
			return key
		}, out)
		return err
	}
	all := k.of.sorted[:0]
	err = k.eachBlock(g, s, func(keys packed) {
		for i := range keys.len() {
			all = append(all, keys.at(i))
		}
	})
	k.of.sorted = all
	k.of.emitSelected(all, 0, n, out)
	return err
}

// selectKey returns the i-th smallest sort key of a group by radix selection, in constant memory.
func (k *finalPercentile) selectKey(g *Groups, s statestore.Slot, i uint64) (prefix uint64, err error) {
	for shift := 64 - digitBits; shift >= 0; shift -= digitBits {
		k.digits = append(k.digits[:0], make([]uint64, 1<<digitBits)...)
		err := k.eachBlock(g, s, func(keys packed) {
			for j := range keys.len() {
				if head := keys.at(j) >> shift; head>>digitBits == prefix {
					k.digits[head%(1<<digitBits)]++
				}
			}
		})
		if err != nil {
			return 0, err
		}
		digit := uint64(0)
		for ; i >= k.digits[digit]; digit++ {
			i -= k.digits[digit]
		}
		prefix = prefix<<digitBits | digit
	}
	return prefix, nil
}

func (k *finalPercentile) eachBlock(g *Groups, s statestore.Slot, fn func(keys packed)) error {
	fn(k.of.list.words(g.Table, s))
	if g.Table.Words()[s+k.of.tally.word] < blockValues {
		return nil
	}
	return k.Each(g, s, 0, func(block []byte, _ uint64) bool {
		fn(block[8:])
		return true
	})
}
