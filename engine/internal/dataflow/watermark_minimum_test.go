package dataflow

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// TestWatermarkMinimum compares all sequences of five updates by three senders with a model.
func TestWatermarkMinimum(t *testing.T) {
	for sequence := range 9 * 9 * 9 * 9 * 9 {
		m, model := newMinWatermark(3), slices.Repeat([]int64{columnar.MinTime}, 3)
		for rest, i := sequence, 0; i < 5; rest, i = rest/9, i+1 {
			sender, w, old := rest%3, int64(rest/3%3), slices.Min(model)
			model[sender] = max(model[sender], w)
			if rose := m.set(sender, w); m.min != slices.Min(model) || rose != (m.min > old) {
				t.Fatalf("senders at %v: minimum %d after %d, rose %t", model, m.min, old, rose)
			}
		}
	}
}
