//go:build !linux

package vfs

func cacheID(string) string { return "" }
