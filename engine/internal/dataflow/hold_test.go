package dataflow

import (
	"testing"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// After a restart, all rows of a reader were late. It had committed the watermark of a join whose table was still empty.
func TestAWatermarkBeforeAllTimesSurvivesACommit(t *testing.T) {
	for _, ofWriter := range []int64{columnar.MinTime, operators.SinceEver - 1e6, operators.SinceEver, operators.SinceEver + 1e6} {
		c := newSplitClock(3*time.Second, 0, columnar.MinTime)
		c.hold = &writerHold{}
		c.followTo(ofWriter, 1_700_000_000e6)
		if got := fromCommitted(c.watermark); got != columnar.MinTime {
			t.Errorf("the writer's watermark %d becomes %d", ofWriter, got)
		}
	}
}
