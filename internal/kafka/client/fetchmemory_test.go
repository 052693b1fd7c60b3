package client

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Releasing a range must not touch those that are still held, of the same response or of earlier ones.
func TestReleaseLeavesOtherRangesIntact(t *testing.T) {
	const partitions, each = 10, 20
	value := func(partition int32, offset int64) string { // the first partition's are small enough to be copied
		return strings.Repeat(fmt.Sprintf("%02d/%02d ", partition, offset), 700*int(partition+1))
	}
	eachCluster(t, topics{"t": partitions}, func(t *testing.T, cluster Cluster) {
		ctx, c := testwait.Context(t), newTestClient(cluster)
		p := c.NewProducer(ProducerOptions{BatchBytes: 8 << 10})
		defer p.Close()
		for i := range int32(partitions * each) {
			if err := p.Append("t", i/each, 0, nil, []byte(value(i/each, int64(i%each)))); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		f := c.NewFetcher(FetcherOptions{PartitionMaxBytes: 48 << 10})
		defer f.Close()
		for i := range int32(partitions) {
			f.Open(TopicPartition{"t", i}, 0)
		}
		var held []*Fetched
		for left, rng := int64(partitions*each), random(t); left > 0; {
			_, got, err := f.Next(ctx)
			if err != nil || got.Bytes > 0 && got.recycler == nil {
				t.Fatalf("%+v, %v: want a range that can be recycled", got, err)
			}
			left -= got.Next - got.From
			if rng.IntN(4) == 0 {
				held = append(held, got)
			} else {
				got.Release()
				got.Release() // must not give the buffer to two fetches
			}
		}
		var it Records
		for _, got := range held {
			next := got.From
			for it.Reset(got); it.Next() && string(it.Value) == value(got.Partition.Partition, next); {
				next++
			}
			if next != got.Next {
				t.Errorf("%s: offset %d has changed (%v)", got.Partition, next, it.Err())
			}
		}
	})
}

func TestSmallPartDoesNotPinItsResponse(t *testing.T) {
	const size = maxPinned << 10
	m := &fetchMemory{buffer: []byte(strings.Repeat("x", size))}
	m.users.Store(1)
	small, _ := m.lend(m.buffer[:100], size)
	large, owner := m.lend(m.buffer[100:], size)
	if m.Recycle(nil); &large[0] != &m.buffer[100] || large[0] != 'x' {
		t.Fatal("the large part was copied, or released before its reader")
	}
	if owner.Recycle(large); m.buffer[0] == 'x' || string(small) != strings.Repeat("x", 100) {
		t.Errorf("the response begins with %q, and the small part is %q; want only the response released", m.buffer[0], small)
	}
}
