package apitest_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain keeps the files in memory if there is room: every pipeline syncs its log and its state.
func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; -parallel still overrides this
	debug.SetGCPercent(400)            // every run allocates the buffers of its stores
	// A process that is about to crash could not remove a directory, and uses its parent's.
	if _, crashes := os.LookupEnv(crashDir); !crashes {
		if dir := testseed.MemoryDir(); dir != "" {
			defer os.RemoveAll(dir)
			os.Setenv("TMPDIR", dir)
		}
	}
	m.Run()
}

const shopTotals = `
pipeline: shop_totals
sources:
  orders: {app: {}, schema: {shop: string, cents: int64}}
operators:
  totals: {from: orders, aggregate: {by: shop, compute: {cents: sum(cents)}}}
sinks:
  changed: {from: totals, app: {}}
`

func must(err error) {
	if err != nil {
		panic(err)
	}
}
