package lifecycle

import (
	"os"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
)

// TestMain keeps the files of a quick run in memory if there is room: sinks sync every epoch.
func TestMain(m *testing.M) {
	var fs syscall.Statfs_t
	if !testseed.Full() && syscall.Statfs("/dev/shm", &fs) == nil && uint64(fs.Bavail)*uint64(fs.Bsize) >= 1<<30 {
		if dir, err := os.MkdirTemp("/dev/shm", "millrace-test-"); err == nil {
			defer os.RemoveAll(dir)
			os.Setenv("TMPDIR", dir)
		}
	}
	debug.SetGCPercent(400) // every run allocates the buffers of its stores
	m.Run()
}
