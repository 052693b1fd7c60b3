package child

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// prepare makes the child inherit an end of an os.Pipe, and returns its handle there.
func prepare(cmd *exec.Cmd, f *os.File) uintptr {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(f.Fd())}, CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP,
	}
	return f.Fd()
}

// lowerPriority does nothing where the system forbids it.
func lowerPriority(pid int) {
	if process, err := windows.OpenProcess(windows.PROCESS_SET_INFORMATION, false, uint32(pid)); err == nil {
		_ = windows.SetPriorityClass(process, windows.BELOW_NORMAL_PRIORITY_CLASS)
		_ = windows.CloseHandle(process)
	}
}
