package dataflow

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// minWatermark tracks a task's input watermark: the minimum over its senders.
type minWatermark struct {
	each []int64
	min  int64
}

func newMinWatermark(senders int) *minWatermark {
	return &minWatermark{each: slices.Repeat([]int64{columnar.MinTime}, senders), min: columnar.MinTime}
}

// set records a sender's watermark and reports whether the minimum rose.
func (m *minWatermark) set(sender int, t int64) bool {
	if t <= m.each[sender] {
		return false
	}
	was := m.each[sender]
	m.each[sender] = t
	if was > m.min {
		return false
	}
	least := slices.Min(m.each)
	rose := least > m.min
	m.min = least
	return rose
}

// raise records that all senders have reached t.
func (m *minWatermark) raise(t int64) {
	for i, w := range m.each {
		m.each[i] = max(w, t)
	}
	m.min = max(m.min, t)
}
