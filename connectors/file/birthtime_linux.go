package file

import (
	"os"

	"golang.org/x/sys/unix"
)

// birthTime returns a file's creation time in microseconds, or 0 if it is unknown.
func birthTime(f *os.File) int64 {
	var st unix.Statx_t
	if err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &st); err != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return st.Btime.Sec*1e6 + int64(st.Btime.Nsec)/1e3
}
