package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncContents calls fdatasync, as the log does.
func syncContents(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }
