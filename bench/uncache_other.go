//go:build !linux

package main

import (
	"errors"
	"os"
)

// uncache needs Linux.
func uncache(*os.File) error { return errors.ErrUnsupported }
