package console_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain keeps the files in memory if there is room: nodes sync their metadata.
func TestMain(m *testing.M) {
	registerFunctions()
	console.QueryMain(os.Args[1:])
	if dir := testseed.MemoryDir(); dir != "" {
		defer os.RemoveAll(dir)
		os.Setenv("TMPDIR", dir)
	}
	debug.SetGCPercent(400)            // every node allocates its buffers
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; -parallel still overrides this
	m.Run()
}
