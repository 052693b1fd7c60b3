package file

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestMain keeps the files of a quick run in memory if there is room: sinks sync every epoch.
func TestMain(m *testing.M) {
	if !testseed.Full() { // a real disk also reuses inodes
		if dir := testseed.MemoryDir(); dir != "" {
			defer os.RemoveAll(dir)
			os.Setenv("TMPDIR", dir)
		}
	}
	debug.SetGCPercent(400) // every reader allocates its buffers
	m.Run()
}
