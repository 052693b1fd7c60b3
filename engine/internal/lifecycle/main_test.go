package lifecycle

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain keeps the files in memory if there is room: sinks sync every epoch.
func TestMain(m *testing.M) {
	if dir := testseed.MemoryDir(); dir != "" {
		defer os.RemoveAll(dir)
		os.Setenv("TMPDIR", dir)
	}
	debug.SetGCPercent(400) // every run allocates the buffers of its stores
	m.Run()
}
