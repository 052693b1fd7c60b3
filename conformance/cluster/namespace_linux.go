package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Reserve the main thread: it cannot end, so it must never hold a namespace.
func init() { runtime.LockOSThread() }

// namespace is a network and a mount namespace, held by one thread. A nil *namespace is the host.
type namespace struct {
	thread int
	net    *os.File
	calls  chan func() // run on the thread
}

func newNamespace() (*namespace, error) {
	ns := &namespace{calls: make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		for call := range ns.calls {
			call()
		}
	}()
	err := ns.call(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS); err != nil {
			return err
		}
		// Without this, new mounts would propagate to the host.
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		ns.thread = unix.Gettid()
		ns.net, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		close(ns.calls)
		return nil, fmt.Errorf("create a namespace: %w", err)
	}
	return ns, nil
}

func (ns *namespace) call(f func() error) error {
	done := make(chan error)
	ns.calls <- func() { done <- f() }
	return <-done
}

// start starts a process in the namespace. It dies with the namespace.
func (ns *namespace) start(cmd *exec.Cmd) error {
	if ns == nil {
		return cmd.Start()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return ns.call(cmd.Start)
}

// withNetwork runs f on a thread of its own, so that the sockets it creates belong to the namespace.
func (ns *namespace) withNetwork(f func() error) error {
	if ns == nil {
		return f()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := unix.Setns(int(ns.net.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// path returns the path under which other threads reach a file of the namespace.
func (ns *namespace) path(inside string) string {
	if ns == nil {
		return inside
	}
	return fmt.Sprintf("/proc/%d/root%s", ns.thread, inside)
}

func (ns *namespace) close() {
	if ns != nil {
		_ = ns.net.Close()
		close(ns.calls)
	}
}

// dropUnsynced shuts down the ext4 file system at dir without writing its data or journal, as xfstests
// does to simulate a power cut. It refuses any file system but the one in the given image file.
func dropUnsynced(dir, image string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return err
	}
	backing, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if strings.TrimSpace(string(backing)) != image {
		return fmt.Errorf("%s is not on a loop device for %s", dir, image)
	}
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	return unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush)
}
