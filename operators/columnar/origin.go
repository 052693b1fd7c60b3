package columnar

import (
	"cmp"
	"slices"
	"unique"
)

// Origin is the split that a row was read from. Origins compare with ==, and the zero
// value is an unknown one.
type Origin struct{ split unique.Handle[split] }

type split struct {
	source    string
	partition int32
	rank      uint64
}

// NewOrigin returns the Origin of a source's partition.
func NewOrigin(source string, partition int32) Origin {
	rank := HashKey([]byte(source))<<32 | uint64(uint32(partition))
	return Origin{unique.Make(split{source, partition, rank})}
}

func (o Origin) value() split {
	if o == (Origin{}) {
		return split{}
	}
	return o.split.Value()
}

// Source returns the name of the source node.
func (o Origin) Source() string { return o.value().source }

// Partition returns the split's index in its source.
func (o Origin) Partition() int32 { return o.value().partition }

// Rank returns a word that breaks ties between splits: a hash of the source, then the
// partition. It is 0 for an unknown origin. State stores it, so it must not change.
func (o Origin) Rank() uint64 { return o.value().rank }

// Compare orders origins by the source's name, then by partition.
func (o Origin) Compare(other Origin) int {
	a, b := o.value(), other.value()
	return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.partition, b.partition))
}

// Origins looks up the origins of a batch's rows.
type Origins struct {
	all  Origin
	each []Origin
}

// Origins returns the origins of the rows, which are unknown if p is nil. Call it once per batch.
func (p *Positions) Origins() Origins {
	switch {
	case p == nil:
		return Origins{}
	case p.From != nil:
		return Origins{each: p.From}
	}
	return Origins{all: NewOrigin(p.Source, p.Partition)}
}

// At returns the origin of a physical row.
func (o Origins) At(row int32) Origin {
	if o.each != nil {
		return o.each[row]
	}
	return o.all
}

// Gather sets p to the positions of the given rows, reusing its memory, and returns it. It
// returns nil if src is nil.
func (p *Positions) Gather(src *Positions, rows []int32) *Positions {
	if src == nil {
		return nil
	}
	offsets, from := p.Offset, p.From
	*p = *src
	p.Offset = gather(offsets[:0], src.Offset, rows)
	if src.From != nil {
		p.From = gather(from[:0], src.From, rows)
	}
	return p
}

// PassOn is like Gather, for the output of a keyed operator: the result always has From, so that
// a row's position is the same whether or not the row has waited in state.
func (p *Positions) PassOn(src *Positions, rows []int32) *Positions {
	if src == nil {
		return nil
	}
	*p = Positions{Offset: gather(p.Offset[:0], src.Offset, rows), From: slices.Grow(p.From[:0], len(rows))}
	origins := src.Origins()
	for _, row := range rows {
		p.From = append(p.From, origins.At(row))
	}
	return p
}
