//go:build unix

package file

import (
	"os"
	"syscall"
)

func inode(sys any) uint64 {
	if st, ok := sys.(*syscall.Stat_t); ok {
		return uint64(st.Ino)
	}
	return 0
}

// Flags for os.OpenFile: openNow does not wait for a pipe's writer, and noLinks rejects symlinks.
const (
	openNow = syscall.O_NONBLOCK
	noLinks = syscall.O_NOFOLLOW
)

// wake unblocks a goroutine that is opening a named pipe without a writer.
func wake(path string) {
	if f, err := os.OpenFile(path, os.O_WRONLY|openNow, 0); err == nil {
		_ = f.Close()
	}
}
