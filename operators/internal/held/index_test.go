package held

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// Each lonely row leaves once and on time, while the buckets of a long pane get narrower.
func TestLonelyRowsOfALongPane(t *testing.T) {
	const length, rows = 1_000_003 * second, 1000
	rng := rand.New(rand.NewPCG(1, 0))
	x := &Index{state: &shelf{schema: &columnar.Schema{}}, length: length, lonely: true, alone: columnar.MinTime}
	p := x.pane(0)
	left := make([]int, rows)
	now := int64(0)
	for n := range int64(rows) {
		p.Times = append(p.Times, now+rng.Int64N(length-now))
		p.Keys.Hash, p.Keys.Partition = append(p.Keys.Hash, 0), append(p.Keys.Partition, 0)
		x.link(p)
		x.wait(p, func(int32) int64 { return columnar.MinTime })
		now = (n + 1) * length / rows
		err := x.Lonely(now, func(_ *Pane, lonely []int32) error {
			for _, i := range lonely {
				left[i]++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for i, at := range p.Times {
			if left[i] != bit(at < now) {
				t.Fatalf("at %d the row of %d has left %d times", now, at, left[i])
			}
		}
	}
	if size := p.beside(); size > 100*rows {
		t.Errorf("the index of %d rows takes %d bytes", rows, size)
	}
}
