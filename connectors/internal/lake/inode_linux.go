package lake

import (
	"io/fs"
	"math"
	"syscall"
)

// inodeOf returns Object.Inode and Object.Touched.
func inodeOf(info fs.FileInfo) (inode, touched int64) {
	st := info.Sys().(*syscall.Stat_t)
	return int64(st.Ino & math.MaxInt64), max(st.Ctim.Nano(), 1)
}
