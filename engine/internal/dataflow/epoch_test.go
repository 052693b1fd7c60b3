package dataflow

import (
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// The end of a file with times before 1970 counted as having closed every window up to 1970.
func TestAcksKeepTheLatestClosedTime(t *testing.T) {
	n, closed := &dsl.Node{}, []int64{-30, columnar.MinTime, -10, -20}
	acks := newAcks(len(closed), nil)
	for _, at := range closed {
		acks.task(taskReport{node: n, closed: at})
	}
	if got := acks.Closed[n]; got != -10 {
		t.Errorf("closed up to %d, want -10", got)
	}
}
