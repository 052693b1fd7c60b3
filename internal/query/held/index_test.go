package held

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func emptyIndex(partitions int) *index {
	topic := &client.Topic{Name: "t", ID: [16]byte{1}, Partitions: make([]client.Partition, partitions)}
	return &index{topic: topic, fingerprint: 2, partitions: make([]indexPartition, partitions), blockRecords: 8}
}

// blockOf describes offsets whose times are the offsets.
func blockOf(from, until int64) block {
	return block{From: from, Until: until, Records: until - from, Times: Span{Low: from, High: until - 1}, Keys: noTimes, NewestOffset: until - 1}
}

// offsetsRead returns those of [0, end) that a load of a span reads.
func offsetsRead(x *index, end int64, span Span) map[int64]bool {
	read := map[int64]bool{}
	for next := int64(0); next < end; {
		var from int64
		for from, next = x.nextRead(0, next, end, func(b *block) bool { return b.Times.overlaps(span) }); from < next; from++ {
			read[from] = true
		}
	}
	return read
}

func TestIndexSkipsOnlyKnownOffsetsOutsideTheSpan(t *testing.T) {
	const end = 2000
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	x, known := emptyIndex(maxBlocks/minBlocks), map[int64]bool{}
	for range 1000 {
		from := random.Int64N(end)
		b := blockOf(from, from+1+random.Int64N(12))
		x.add(0, b)
		for offset := b.From; offset < b.Until; offset++ {
			known[offset] = true
		}
		if blocks := x.partitions[0].blocks; len(blocks) > minBlocks || !inOrder(blocks) {
			t.Fatalf("got %+v", blocks)
		}
		span := Span{Low: random.Int64N(end), High: random.Int64N(end)}
		read := offsetsRead(x, end, span)
		for offset := range int64(end) {
			if !read[offset] && (!known[offset] || span.has(offset, true)) {
				t.Fatalf("%+v skips the offset %d", span, offset)
			}
		}
	}
}

func TestThinnedIndexStaysFineAtItsEndAndEvenElsewhere(t *testing.T) {
	const end = 100_000
	x := emptyIndex(maxBlocks / minBlocks)
	for from := int64(0); from < end; from += 8 {
		x.add(0, blockOf(from, from+8))
	}
	for at, most := range map[int64]int{0: end / 10, end / 2: end / 10, end - 50: 8} {
		if got := len(offsetsRead(x, end, Span{Low: at, High: at})); got > most {
			t.Errorf("the time %d costs %d offsets, want at most %d", at, got, most)
		}
	}
}
