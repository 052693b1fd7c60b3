package term

import (
	"os"

	"golang.org/x/sys/unix"
)

// pipeState reports whether a pipe holds bytes, and whether its last reader has gone. pipe may be nil.
func pipeState(pipe *os.File) (unread, closed bool) {
	if pipe == nil {
		return false, false
	}
	// In this order, a reader that reads all and then ends is never taken to have left something.
	polled := []unix.PollFd{{Fd: int32(pipe.Fd())}}
	_, _ = unix.Poll(polled, 0) // if it is interrupted, the next call finds out
	size, err := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ)
	return err == nil && size > 0, polled[0].Revents&unix.POLLERR != 0
}
