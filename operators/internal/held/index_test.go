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
	x := &Index{state: &store{schema: &columnar.Schema{}}, length: length, outer: true, reported: columnar.MinTime}
	p := x.pane(0)
	pending := make([]int, rows)
	now := int64(0)
	for n := range int64(rows) {
		p.Times = append(p.Times, now+rng.Int64N(length-now))
		p.Keys.Hash, p.Keys.Partition = append(p.Keys.Hash, 0), append(p.Keys.Partition, 0)
		x.link(p)
		x.wait(p, func(int32) int64 { return columnar.MinTime })
		now = (n + 1) * length / rows
		err := x.Unmatched(now, func(_ *Pane, outer []int32) error {
			for _, i := range outer {
				pending[i]++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for i, at := range p.Times {
			if pending[i] != bit(at < now) {
				t.Fatalf("at %d the row of %d has left %d times", now, at, pending[i])
			}
		}
	}
	if size := p.overhead(); size > 100*rows {
		t.Errorf("the index of %d rows takes %d bytes", rows, size)
	}
}
