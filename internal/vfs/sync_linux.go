package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// syncData spares the inode's times, which fsync would write as well.
func syncData(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = conn.Control(func(fd uintptr) {
		for {
			if syncErr = unix.Fdatasync(int(fd)); !errors.Is(syncErr, unix.EINTR) {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return syncErr
}

// syncVolume is syncfs. Before Linux 5.8 that does not report what could not be written, so
// there it counts as not supported.
func syncVolume(dir string) error {
	if !syncfsReports() {
		return errors.ErrUnsupported
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		err = unix.Syncfs(int(f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return &fs.PathError{Op: "syncfs", Path: dir, Err: err}
		}
	}
}

func syncfsReports() bool {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return false
	}
	var major, minor int
	n, _ := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return n == 2 && (major > 5 || major == 5 && minor >= 8)
}

// cacheID joins the kernel's boot id, the mount and the directory's inode. The boot id
// alone would miss a network volume that was detached and mounted again.
func cacheID(dir string) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("cannot read the boot id (%w): under systemd, remove ProcSubset=pid from the unit", err)
	}
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_MNT_ID_UNIQUE, &st); err != nil {
		return "", fmt.Errorf("statx %s: %w", dir, err)
	}
	mount := mountID(&st)
	if mount == "" {
		return "", fmt.Errorf("cannot identify the mount of %s: use ext4, XFS, or Linux 6.8 or later", dir)
	}
	return fmt.Sprintf("%s %s %d", bytes.TrimSpace(boot), mount, st.Ino), nil
}

// mountID names one mount of a volume, or returns "". It prefers the inode of the sysfs
// directory that ext4 and XFS create when they mount a device, because the kernel's mount
// id also changes with each start of a container.
func mountID(st *unix.Statx_t) string {
	if device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", st.Dev_major, st.Dev_minor)); err == nil {
		for _, kind := range []string{"ext4", "xfs"} {
			var entry unix.Stat_t
			if unix.Stat(path.Join("/sys/fs", kind, path.Base(device)), &entry) == nil {
				return fmt.Sprintf("%s-%d", kind, entry.Ino)
			}
		}
	}
	if st.Mask&unix.STATX_MNT_ID_UNIQUE != 0 { // Linux 6.8; the older mount ids are reused
		return fmt.Sprintf("mount-%d", st.Mnt_id)
	}
	return ""
}
