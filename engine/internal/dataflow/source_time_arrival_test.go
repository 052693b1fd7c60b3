package dataflow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/dsl"
)

// TestArrivalClock: the last run was on a machine whose clock is a minute ahead of this one's.
func TestArrivalClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := time.Now().Add(time.Minute).UnixMicro()
		c := newArrivalClock(map[*dsl.Node][]Split{{EventTime: &dsl.EventTime{Arrival: true}}: {{Watermark: 5}, {Watermark: ahead}}}, nil, nil)
		time.Sleep(10 * time.Second)
		if got := c.now() - ahead; got != 9_000_000 {
			t.Errorf("after ten seconds it is %d us past the committed time", got)
		}
		time.Sleep(10 * time.Minute)
		if got := c.now(); got != time.Now().UnixMicro() {
			t.Errorf("it is still %d us ahead", got-time.Now().UnixMicro())
		}
	})
}
