//go:build unix

package child

import (
	"os"
	"os/exec"
	"syscall"
)

// niceness gives a child a tenth of a busy processor. At 19 it would get a seventieth, and only ever time out.
const niceness = 10

// prepare makes the child inherit a file, and returns its descriptor there. The child gets a process group of its
// own, because Linux otherwise changes the priority of a single thread.
func prepare(cmd *exec.Cmd, f *os.File) uintptr {
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{f}, &syscall.SysProcAttr{Setpgid: true}
	return 3
}

// lowerPriority does nothing where the system forbids it.
func lowerPriority(pid int) { _ = syscall.Setpriority(syscall.PRIO_PGRP, pid, niceness) }
