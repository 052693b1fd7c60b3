package aggfunc

import (
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// TestHistogramOfAnEarlierVersion: its results stay as they were emitted, since they may have to be
// retracted, until a value shows what a bucket really holds.
func TestHistogramOfAnEarlierVersion(t *testing.T) {
	low, high := columnar.OrderedFloat64(-19.99), columnar.OrderedFloat64(19.99)
	list := packed(make([]byte, 16))
	list.set(0, low&^lowBits+70)
	list.set(1, high&^lowBits+130)
	var earlier, sum histogram
	earlier.decode(list)
	sum.merge(&earlier, &histogram{greatest: high, buckets: []bucket{{high, 1}}})
	for _, test := range []struct {
		h    *histogram
		i, n uint64
		want float64
	}{
		{&earlier, 69, 200, -19.875}, {&earlier, 70, 200, 19.875}, {&earlier, 199, 200, 19.875},
		{&sum, 69, 201, -19.875}, {&sum, 70, 201, 19.99}, {&sum, 200, 201, 19.99},
	} {
		if got := columnar.FromOrderedFloat64(test.h.key(test.i, test.n)); got != test.want {
			t.Errorf("value %d of %d is %v, want %v", test.i, test.n, got, test.want)
		}
	}
}
