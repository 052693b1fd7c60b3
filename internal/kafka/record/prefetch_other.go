//go:build !amd64 || purego

package record

func prefetch(*byte, int) {}
