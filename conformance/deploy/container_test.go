//go:build linux

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/conformance/rig"
)

// What the release's image configures.
const (
	imageProgram = "/usr/bin/millrace"
	imageUser    = 65532
	imageDir     = "/data"
)

var imageEnv = []string{"PATH=/usr/bin", "HOME=/tmp"}

// enterFlag makes the test's binary become the container in the next argument.
const enterFlag = "-enter"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == enterFlag {
		var c container
		err := json.Unmarshal([]byte(os.Args[2]), &c)
		if err == nil {
			err = c.enter()
		}
		fmt.Fprintln(os.Stderr, "start the container:", err)
		os.Exit(125)
	}
	os.Setenv("CGO_ENABLED", "0") // a container has no C library
	syscall.Umask(0o022)          // its user is not the test's
	rig.Main(m)
}

// container describes a process and all that it sees.
type container struct {
	Hostname  string
	Args, Env []string
	Dir       string
	UID, GID  int
	Groups    []int
	Mounts    []mount

	// The site sets these.
	Root, Program, DNS string
}

type mount struct {
	Source, Target string
	ReadOnly       bool
}

// enter replaces this process with the container's. It must run on a locked thread, which package cluster
// makes of the main one.
func (c *container) enter() error {
	if c.UID == 0 {
		return errors.New("it would run as root")
	}
	steps := []func() error{
		func() error { return unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_NEWUTS) },
		func() error { return unix.Sethostname([]byte(c.Hostname)) },
		c.buildRoot,
		func() error { return unix.Chroot(c.Root) },
		func() error { return unix.Chdir(c.Dir) },
		func() error { return syscall.Setgroups(c.Groups) },
		func() error { return syscall.Setgid(c.GID) },
		func() error { return syscall.Setuid(c.UID) },
		func() error { return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) },
		func() error { return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0) }, // setuid has cleared it
	}
	for i, step := range steps {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return unix.Exec(c.path(), c.Args, c.Env)
}

// path returns where the container has its program.
func (c *container) path() string {
	if c.Args[0] == "millrace" {
		return imageProgram
	}
	return c.Args[0]
}

func (c *container) buildRoot() error {
	if filepath.Base(c.Args[0]) != "millrace" {
		return fmt.Errorf("the image has no %s", c.Args[0])
	}
	if err := unix.Mount("tmpfs", c.Root, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	err := errors.Join(
		os.MkdirAll(c.Root+c.Dir, 0o755), os.MkdirAll(c.Root+"/etc", 0o755), os.Mkdir(c.Root+"/proc", 0o755),
		os.Symlink("dns/hosts", c.Root+"/etc/hosts"), // the site replaces the file
		unix.Mount("proc", c.Root+"/proc", "proc", unix.MS_RDONLY, ""),
	)
	for _, m := range append([]mount{{c.Program, c.path(), true}, {c.DNS, "/etc/dns", true}, {os.DevNull, os.DevNull, false}}, c.Mounts...) {
		err = errors.Join(err, m.bind(c.Root))
	}
	return errors.Join(err, readOnly(c.Root))
}

func (m mount) bind(root string) error {
	target := root + m.Target
	info, err := os.Stat(m.Source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else {
		err = errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o644))
	}
	if err == nil {
		err = unix.Mount(m.Source, target, "", unix.MS_BIND, "")
	}
	if err == nil && m.ReadOnly {
		err = readOnly(target)
	}
	if err != nil {
		return fmt.Errorf("mount %s: %w", m.Target, err)
	}
	return nil
}

func readOnly(target string) error {
	return unix.Mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}
