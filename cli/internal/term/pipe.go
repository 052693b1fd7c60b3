package term

import (
	"context"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// OutIsFile reports whether standard output is a regular file, which no reader can block or close.
func (t *Terminal) OutIsFile() bool { return t.outOfType(0) != nil }

// OutIsClosed reports whether standard output is known to be a pipe without a reader.
func (t *Terminal) OutIsClosed() bool {
	_, closed := pipeState(t.outOfType(fs.ModeNamedPipe))
	return closed
}

// AwaitRead waits until the reader of standard output has read all that was written, and returns EPIPE
// if it ends first. It waits only for a pipe on Linux.
func (t *Terminal) AwaitRead(ctx context.Context) error {
	pipe := t.outOfType(fs.ModeNamedPipe)
	for pause := 50 * time.Microsecond; ; pause = min(2*pause, 20*time.Millisecond) { // an empty pipe wakes nobody
		switch unread, closed := pipeState(pipe); {
		case !unread:
			return nil
		case closed:
			return syscall.EPIPE
		}
		if err := wait.For(ctx, pause); err != nil {
			return err
		}
	}
}

// outOfType returns standard output if it is a file of the given type, or else nil.
func (t *Terminal) outOfType(want fs.FileMode) *os.File {
	if f, ok := t.out.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().Type() == want {
			return f
		}
	}
	return nil
}
