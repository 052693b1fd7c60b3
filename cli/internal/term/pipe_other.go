//go:build !linux

package term

import "os"

// pipeState reports nothing: here only a failed write shows that the reader has gone.
func pipeState(*os.File) (unread, closed bool) { return false, false }
