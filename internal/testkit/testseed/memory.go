package testseed

import (
	"os"
	"syscall"
)

// MemoryDir returns a new directory in memory, or "" if there is no room. Nodes sync their metadata
// and state under any policy, and on a disk that takes most of the time.
func MemoryDir() string {
	var fs syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &fs) != nil || uint64(fs.Bavail)*uint64(fs.Bsize) < 1<<30 {
		return ""
	}
	dir, _ := os.MkdirTemp("/dev/shm", "millrace-test-")
	return dir
}
