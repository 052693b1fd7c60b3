package aggfunc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var collectFunction = &Function{
	Name: "collect",
	Doc: "a list of the non-null values, ordered by event time, source partition and offset. A list " +
		"over 8 MiB (250,000 numbers) sends the result to the `errors` port",
	plan: func(arg columnar.Type) (*Plan, error) {
		if err := needsArgument("collect", arg); err != nil {
			return nil, err
		}
		if arg.Kind == columnar.List {
			return nil, fmt.Errorf("collect does not accept lists; unnest them first")
		}
		arg.Nullable = false
		elem, err := columnar.NewSchema(columnar.Column{Type: arg})
		if err != nil {
			return nil, err
		}
		return &Plan{
			Result:    columnar.ListOf(elem),
			Words:     1,
			Blobs:     1,
			MayFail:   true,
			Positions: true, KeepsValues: true,
			New: func(p Location) Accumulator {
				return &collected{size: p.Word, blob: p.Blob, kind: [1]columnar.Kind{arg.Kind}}
			},
		}, nil
	},
}

// maxCollected limits the size of a list's entries. State values can have up to 16 MiB, and
// topics accept 1 MiB records by default.
const maxCollected = 8 << 20

// collected stores a group's values, each prefixed with its event time, source, partition and offset.
// State: the total size, and the entries in any order. Above maxCollected the entries are dropped but
// the size keeps growing, so that overflow does not depend on row order.
type collected struct {
	size uint32 // index of the word
	blob int
	kind [1]columnar.Kind

	values encodedValues
	entry  []byte
	sorted [][]byte
	out    [1]*columnar.Buffer
}

const entryHeader = 8 * rankWords

func (c *collected) Add(p *Input, arg arrow.Array) error {
	c.values.of(p, arg)
	pos := p.Batch.Pos
	origins := pos.Origins()
	for j, s := range p.Slots {
		row := p.Rows[j]
		if arg.IsNull(int(row)) {
			continue
		}
		offset := uint64(0)
		if pos != nil {
			offset = uint64(pos.Offset[row])
		}
		c.entry = binary.BigEndian.AppendUint64(c.entry[:0], columnar.OrderedInt64(p.Batch.EventTime[row]))
		c.entry = binary.BigEndian.AppendUint64(c.entry, origins.At(row).Rank())
		c.entry = append(binary.BigEndian.AppendUint64(c.entry, offset), c.values.Key(row)...)
		if err := c.addEntries(p.Table, s, c.entry, uint64(len(c.entry))); err != nil {
			return err
		}
	}
	return nil
}

// addEntries appends entries of the given size. They are nil if their list has overflowed.
func (c *collected) addEntries(t *statestore.Table, s statestore.Slot, entries []byte, size uint64) error {
	used := t.Words()[s+c.size]
	t.Words()[s+c.size] = used + size
	if used+size > maxCollected {
		return t.SetBlob(s, c.blob, nil)
	}
	b := t.Blob(s, c.blob)
	var err error
	if need := int(used + size); need > len(b) {
		b, err = t.GrowBlob(s, c.blob, min(max(need, 2*len(b)), maxCollected))
	} else {
		b, err = t.MutBlob(s, c.blob)
	}
	if err == nil {
		copy(b[used:], entries)
	}
	return err
}

// entries returns a group's entries, or nil if it is empty or has overflowed.
func (c *collected) entries(t *statestore.Table, s statestore.Slot) []byte {
	if size := t.Words()[s+c.size]; size <= maxCollected {
		return t.Blob(s, c.blob)[:size]
	}
	return nil
}

func (c *collected) Merge(m *Merge) error {
	for i, s := range m.Src {
		size := m.From.Table.Words()[s+c.size]
		if size == 0 {
			continue
		}
		if err := c.addEntries(m.Into.Table, m.Dst[i], c.entries(m.From.Table, s), size); err != nil {
			return err
		}
	}
	return nil
}

func (c *collected) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	c.out[0] = out.Elems[0]
	for j, s := range slots {
		if size := t.Words()[s+c.size]; size > maxCollected {
			out.AppendNull()
			fail(j, fmt.Errorf("the values take %d MiB, but a list is limited to %d; add a condition or use shorter windows", size>>20+1, maxCollected>>20))
			continue
		}
		c.sorted = c.sorted[:0]
		for rest := c.entries(t, s); len(rest) > 0; {
			n := entryHeader + columnar.KeyLen(rest[entryHeader:], c.kind[:])
			c.sorted = append(c.sorted, rest[:n])
			rest = rest[n:]
		}
		slices.SortFunc(c.sorted, bytes.Compare)
		for _, entry := range c.sorted {
			if err := columnar.DecodeKey(entry[entryHeader:], c.out[:]); err != nil {
				fail(j, err)
			}
		}
		out.AppendList()
	}
}
