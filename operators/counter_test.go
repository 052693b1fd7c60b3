package operators

import (
	"strconv"
	"testing"
)

func TestCountersAreBounded(t *testing.T) {
	ctx := &Context{Counters: &Counters{}}
	for i := range 100 {
		ctx.Counter("\xff" + strconv.Itoa(i)).Add(2)
	}
	ctx.Counter("\xff0").Add(1)
	ctx.Counter("\xff0").Add(-5)
	if got := ctx.Counters.Values(); len(got) != 65 || got["?0"] != 3 || got["other"] != 72 {
		t.Errorf("got %v", got)
	}
}
