//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// syncData is the whole fsync (on Darwin os.File.Sync asks the drive to flush
// its own cache as well).
func syncData(f *os.File) error { return f.Sync() }

func syncVolume(string) error { return errors.ErrUnsupported }

func cacheID(string) (string, error) { return "", errors.New("only Linux has a boot id") }
