//go:build !linux

package vfs

import "errors"

func cacheID(string) (string, error) { return "", errors.New("only Linux has a boot id") }
