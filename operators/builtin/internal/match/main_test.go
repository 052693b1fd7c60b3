package match

import (
	"flag"
	"runtime/debug"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Each case gets few random runs, unless -operatortest.trials is given.
func TestMain(m *testing.M) {
	if err := flag.Set("operatortest.trials", strconv.Itoa(testseed.Size(8, 40))); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // each run opens a store, whose buffers are soon garbage
	m.Run()
}
