//go:build unix

package child

import (
	"os"
	"os/exec"
	"syscall"
)

// niceness gives a child a quarter of a busy processor. It is the same for all queries, since a process cannot regain a priority.
const niceness = 5

// prepare makes the child inherit a file, and returns its descriptor there. The child gets a process group of its
// own, because Linux otherwise changes the priority of a single thread.
func prepare(cmd *exec.Cmd, f *os.File) uintptr {
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{f}, &syscall.SysProcAttr{Setpgid: true}
	return 3
}

// lowerPriority does nothing where the system forbids it.
func lowerPriority(pid int) { _ = syscall.Setpriority(syscall.PRIO_PGRP, pid, niceness) }
