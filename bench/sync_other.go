//go:build !linux

package main

import "os"

// syncContents calls fsync, since fdatasync is unavailable.
func syncContents(f *os.File) error { return f.Sync() }
